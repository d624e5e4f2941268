package failure

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/uuid"
	"google.golang.org/grpc"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/e2e/callers"
	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/grpcapps"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/e2e/harness/testfleet"
	"github.com/rollcall-fleet/rollcall/envoy"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

// program starts a program whose health check passes whatever its other answers are. It answers gRPC, too.
func program(t *testing.T, fails func(*http.Request) bool) netip.AddrPort {
	t.Helper()
	id := uuid.NewString() // as a body that says who answers
	var calls *grpc.Server
	s := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch {
		case r.Header.Get("Content-Type") == "application/grpc":
			calls.ServeHTTP(w, r)
		case r.URL.Path != "/healthz" && fails(r):
			w.WriteHeader(http.StatusInternalServerError)
		default:
			_, _ = io.WriteString(w, id)
		}
	}))
	calls = grpcapps.NewServer(s.Listener.Addr().String())
	s.Config.Protocols = new(http.Protocols)
	s.Config.Protocols.SetHTTP1(true)
	s.Config.Protocols.SetUnencryptedHTTP2(true)
	s.Start()
	t.Cleanup(s.Close)
	return must.Get(netip.ParseAddrPort(s.Listener.Addr().String()))(t)
}

// listPrograms adds programs in zone b to the service, whose health the EDS server checks.
func listPrograms(h *harness.Fleet, programs ...netip.AddrPort) {
	h.T.Helper()
	hosts := make([]string, len(programs))
	for i, at := range programs {
		hosts[i] = fmt.Sprintf(`{"ip_address":%q,"port":%d,"probe":true,"tags":{"az":"b"}}`, at.Addr(), at.Port())
	}
	h.RequestService(201, "POST", `{"hosts":[`+strings.Join(hosts, ",")+`]}`)
}

// awaitEndpointState waits until the endpoint is in a state, in service or not.
func awaitEndpointState(h *harness.Fleet, at netip.AddrPort, state string, served bool) {
	h.T.Helper()
	err := localfleet.Eventually(harness.ContextFor(h.T, 2*time.Minute), func(ctx context.Context) error { // one that is out is tried again after 30 s
		var s client.Service
		if err := h.API.Get(ctx, "/edsservice/"+h.Service, &s); err != nil {
			return err
		}
		for _, e := range s.Hosts {
			if e.Addr() == at && e.State == state && e.Served == served {
				return nil
			}
		}
		return fmt.Errorf("the endpoints are %+v", s.Hosts)
	})
	if err != nil {
		h.T.Fatalf("an endpoint does not become %s: %v", state, err)
	}
}

func TestReleaseOutlierIsReportedAndStaysInService(t *testing.T) {
	harness.Parallel(t)
	h := harness.New(t)
	h.AddEDS()
	bad := program(t, func(*http.Request) bool { return true })
	listPrograms(h, bad, program(t, func(*http.Request) bool { return false }))
	h.AddEnvoy(envoy.GRPC)
	defer h.StartLoad().Stop()
	awaitEndpointState(h, bad, "lying", true)
}

func TestReleaseGRPCClientsKeepAnEndpointThatRests(t *testing.T) {
	harness.Parallel(t)
	goCaller := grpcapps.Build(t, callers.Go).Callers[callers.Go]
	h := harness.New(t)
	h.AddEDS()
	bad, good := program(t, func(*http.Request) bool { return true }), program(t, func(*http.Request) bool { return false })
	listPrograms(h, bad, good)
	h.AddEnvoy(envoy.GRPC)
	defer h.StartLoad().Stop()
	h.AwaitWords("it is resting", "hosts", h.Service)
	o := grpcapps.CallerOptions(h, goCaller)
	o.Target = "xds:///" + h.Service
	grpcapps.StartCaller(h, o).AwaitBackends(bad.String(), good.String())
}

func TestLongOutlierIsEjectedUntilItsRequestsSucceed(t *testing.T) {
	harness.Parallel(t)
	p := harness.NewPair(t, "--believe-envoys")
	var broken atomic.Bool
	broken.Store(true)
	bad := program(t, func(*http.Request) bool { return broken.Load() })
	listPrograms(p.Fleet, bad, program(t, func(*http.Request) bool { return false }))
	p.AddEnvoyOfBoth(envoy.GRPC)
	p.AwaitHealthyCount(localfleet.Backend, 2)
	load := p.StartLoad()
	for _, p.API = range p.APIs { // the Envoy reports to one of them
		awaitEndpointState(p.Fleet, bad, "lying", false)
	}
	p.AwaitHealthyCount(localfleet.Backend, 1)
	load.Stop()
	p.AssertNoFailures(p.StartLoad())
	broken.Store(false)
	defer p.StartLoad().Stop()
	for _, p.API = range p.APIs {
		awaitEndpointState(p.Fleet, bad, "healthy", true)
	}
}

func TestReleaseEndpointIsDeprioritizedInTheZoneThatCannotReachIt(t *testing.T) {
	harness.Parallel(t)
	goCaller := grpcapps.Build(t, callers.Go).Callers[callers.Go] // Building it can take longer than the loads last.
	h := harness.New(t)
	h.AddEDS("--near", "zone")
	bad, good := program(t, func(r *http.Request) bool { return r.URL.Path == "/b" }), program(t, func(*http.Request) bool { return false })
	listPrograms(h, bad, good)
	h.AddEnvoy(envoy.GRPC, "--zone", "a", "--no-retries")
	other := harness.FreeAddresses(t)
	must.Get(h.StartEnvoy(string(envoy.GRPC), "--listen", other.Listener, "--admin", other.Admin, "--zone", "b", "--no-retries"))(t)
	h.Eventually("the Envoy in zone b", testfleet.NewAdmin(other.Admin).Ready)
	h.AwaitHealthyCount(localfleet.Backend, 2)
	here := h.StartLoad()
	there := localfleet.StartLoad(harness.ContextFor(t, 3*time.Minute), testfleet.NewClient(other.Listener, true).WithPath("/b"), 200)
	h.Eventually("zone b uses the endpoint last", func(ctx context.Context) error {
		body, err := h.API.Expect(ctx, http.StatusOK, http.MethodGet, "/status", "")
		if err == nil && !strings.Contains(body, fmt.Sprintf("all requests from zone b to %s fail, but requests from other zones succeed; clients in that zone now use it only as a last resort", bad)) {
			err = fmt.Errorf("the status is %s", body)
		}
		return err
	})
	h.Eventually("requests from zone b succeed", func(context.Context) error {
		if last := there.Answers(); len(last) < 20 || len(last[len(last)-20:].Failed()) > 0 {
			return errors.New("some of the last 20 requests failed")
		}
		return nil
	})
	o := grpcapps.CallerOptions(h, goCaller, "--zone", "b")
	o.Target = "xds:///" + h.Service
	grpcapps.StartCaller(h, o).AwaitBackends(good.String())
	there.Stop()
	awaitEndpointState(h, bad, "healthy", true)
	h.AssertNoFailures(here)
}
