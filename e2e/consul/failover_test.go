package consul

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

// registerListener registers a port that accepts connections through Consul's API, and returns the port.
func registerListener(h *harness.Fleet, api *localfleet.API, id string) int {
	h.T.Helper()
	listener := must.Get(net.Listen("tcp", "127.0.0.1:0"))(h.T)
	h.T.Cleanup(func() { _ = listener.Close() })
	port := listener.Addr().(*net.TCPAddr).Port
	putConsulService(h, api, "register", fmt.Sprintf(`{"Name":%q,"ID":%q,"Port":%d}`, h.Service, id, port))
	return port
}

func putConsulService(h *harness.Fleet, api *localfleet.API, path, body string) {
	h.T.Helper()
	_, err := api.Expect(harness.Context(h.T), http.StatusOK, http.MethodPut, "/v1/agent/service/"+path, body)
	must.NoError(h.T, err)
}

// awaitPassingIDs waits until Consul's API lists exactly the given IDs as passing.
func awaitPassingIDs(h *harness.Fleet, api *localfleet.API, ids ...string) {
	h.T.Helper()
	h.Eventually(fmt.Sprintf("%q are passing", ids), func(ctx context.Context) error {
		var entries []struct{ Service struct{ ID string } }
		if err := api.Get(ctx, "/v1/health/service/"+h.Service+"?passing", &entries); err != nil {
			return err
		}
		var got []string
		for _, entry := range entries {
			got = append(got, entry.Service.ID)
		}
		if slices.Sort(got); !slices.Equal(got, ids) {
			return fmt.Errorf("got %q", got)
		}
		return nil
	})
}

// The agent's server hangs with the first attempt of a deregistration in its socket, and reads it when it resumes.
func TestConsulRequestsThroughAnAgentSurviveAHungServer(t *testing.T) {
	harness.Parallel(t)
	p := harness.NewPair(t, "--consul")
	consulAddr := localfleet.LoopbackAddr(harness.FreePort(t))
	harness.AwaitLog(t, p.StartRollcall(t.TempDir(), "agent", "--joined", "none", "--join", p.At[0].Gossip, "--join", p.At[1].Gossip,
		"--fleet", p.Pool, "--gossip", "127.0.0.1:0", "--containers", "none", "--consul-http", consulAddr),
		"connected to an EDS server")
	agent := localfleet.NewAPI(consulAddr)
	port := registerListener(p.Fleet, agent, "restarts")
	registerListener(p.Fleet, agent, "leaves")
	registerListener(p.Fleet, agent, "rests")
	for _, api := range p.APIs {
		awaitPassingIDs(p.Fleet, api, "leaves", "restarts", "rests")
	}
	leader := must.Get(agent.Expect(harness.Context(t), http.StatusOK, http.MethodGet, "/v1/status/leader", ""))(t)
	hung, other := 0, 1
	if strings.Contains(leader, p.At[1].HTTP) {
		hung, other = 1, 0
	}

	must.NoError(t, p.Servers[hung].Signal(syscall.SIGSTOP))
	paths := []string{"deregister/restarts", "deregister/leaves", "maintenance/rests?enable=true"}
	results := make(chan error, len(paths))
	ctx := harness.Context(t)
	for _, path := range paths {
		go func() {
			_, err := agent.Expect(ctx, http.StatusOK, http.MethodPut, "/v1/agent/service/"+path, "")
			results <- err
		}()
	}
	for range paths {
		must.NoError(t, <-results)
	}
	awaitPassingIDs(p.Fleet, p.APIs[other])
	putConsulService(p.Fleet, agent, "register", fmt.Sprintf(`{"Name":%q,"ID":"restarts","Port":%d}`, p.Service, port))
	awaitPassingIDs(p.Fleet, p.APIs[other], "restarts")

	must.NoError(t, p.Servers[hung].Signal(syscall.SIGCONT))
	awaitPassingIDs(p.Fleet, p.APIs[hung], "restarts")
	awaitPassingIDs(p.Fleet, p.APIs[other], "restarts")
}

func TestConsulMaintenanceIsReportedLikeADrain(t *testing.T) {
	harness.Parallel(t)
	h := harness.New(t)
	eds := h.AddEDS("--consul")
	registerListener(h, h.API, "first")
	registerListener(h, h.API, "second")
	awaitPassingIDs(h, h.API, "first", "second")
	putConsulService(h, h.API, "maintenance/first?enable=true&reason=new+disk", "")
	isReported := func() {
		t.Helper()
		awaitPassingIDs(h, h.API, "second")
		h.AwaitOutput(0, []string{" out ", "in maintenance: new disk"}, "hosts", h.Service)
		h.AwaitOutput(0, []string{"all is well", "is in maintenance until that is turned off (new disk)"}, "status")
	}
	isReported()
	eds.Kill()
	h.AddEDS("--consul")
	isReported()
	putConsulService(h, h.API, "maintenance/first?enable=false", "")
	awaitPassingIDs(h, h.API, "first", "second")
}
