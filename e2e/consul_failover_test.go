package e2e

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

// registerListener registers a port that accepts connections through Consul's API, and returns the port.
func (h *harness) registerListener(api *localfleet.API, id string) int {
	h.t.Helper()
	listener := mustFunc(net.Listen("tcp", "127.0.0.1:0"))(h.t)
	h.t.Cleanup(func() { _ = listener.Close() })
	port := listener.Addr().(*net.TCPAddr).Port
	h.putConsulService(api, "register", fmt.Sprintf(`{"Name":%q,"ID":%q,"Port":%d}`, h.Service, id, port))
	return port
}

func (h *harness) putConsulService(api *localfleet.API, path, body string) {
	h.t.Helper()
	_, err := api.Expect(testContext(h.t, waitTimeout), http.StatusOK, http.MethodPut, "/v1/agent/service/"+path, body)
	must(h.t, 0, err)
}

// awaitPassingIDs waits until Consul's API lists exactly the given IDs as passing.
func (h *harness) awaitPassingIDs(api *localfleet.API, ids ...string) {
	h.t.Helper()
	h.eventually(fmt.Sprintf("%q are passing", ids), func(ctx context.Context) error {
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
	t.Parallel()
	p := newServerPair(t, "--consul")
	consulAddr := localfleet.LoopbackAddr(mustFunc(localfleet.FreePort())(t))
	awaitLog(t, p.command(t.TempDir(), "agent", "--joined", "none", "--join", p.at[0].Gossip, "--join", p.at[1].Gossip,
		"--fleet", p.Pool, "--gossip", "127.0.0.1:0", "--containers", "none", "--consul-http", consulAddr),
		"connected to an EDS server")
	agent := localfleet.NewAPI(consulAddr)
	port := p.registerListener(agent, "restarts")
	p.registerListener(agent, "leaves")
	p.registerListener(agent, "rests")
	for _, api := range p.api {
		p.awaitPassingIDs(api, "leaves", "restarts", "rests")
	}
	leader := mustFunc(agent.Expect(testContext(t, waitTimeout), http.StatusOK, http.MethodGet, "/v1/status/leader", ""))(t)
	hung, other := 0, 1
	if strings.Contains(leader, p.at[1].HTTP) {
		hung, other = 1, 0
	}

	must(t, 0, p.eds[hung].Signal(syscall.SIGSTOP))
	paths := []string{"deregister/restarts", "deregister/leaves", "maintenance/rests?enable=true"}
	results := make(chan error, len(paths))
	ctx := testContext(t, waitTimeout)
	for _, path := range paths {
		go func() {
			_, err := agent.Expect(ctx, http.StatusOK, http.MethodPut, "/v1/agent/service/"+path, "")
			results <- err
		}()
	}
	for range paths {
		must(t, 0, <-results)
	}
	p.awaitPassingIDs(p.api[other])
	p.putConsulService(agent, "register", fmt.Sprintf(`{"Name":%q,"ID":"restarts","Port":%d}`, p.Service, port))
	p.awaitPassingIDs(p.api[other], "restarts")

	must(t, 0, p.eds[hung].Signal(syscall.SIGCONT))
	p.awaitPassingIDs(p.api[hung], "restarts")
	p.awaitPassingIDs(p.api[other], "restarts")
}

func TestConsulMaintenanceIsReportedLikeADrain(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	eds := h.eds("--consul")
	h.registerListener(h.API, "first")
	h.registerListener(h.API, "second")
	h.awaitPassingIDs(h.API, "first", "second")
	h.putConsulService(h.API, "maintenance/first?enable=true&reason=new+disk", "")
	isReported := func() {
		t.Helper()
		h.awaitPassingIDs(h.API, "second")
		h.awaitOutput(0, []string{" out ", "in maintenance: new disk"}, "hosts", h.Service)
		h.awaitOutput(0, []string{"all is well", "is in maintenance until that is turned off (new disk)"}, "status")
	}
	isReported()
	eds.Kill()
	h.eds("--consul")
	isReported()
	h.putConsulService(h.API, "maintenance/first?enable=false", "")
	h.awaitPassingIDs(h.API, "first", "second")
}
