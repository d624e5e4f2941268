//go:build long

package e2e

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
	calls = answering(s.Listener.Addr().String())
	s.Config.Protocols = new(http.Protocols)
	s.Config.Protocols.SetHTTP1(true)
	s.Config.Protocols.SetUnencryptedHTTP2(true)
	s.Start()
	t.Cleanup(s.Close)
	return mustFunc(netip.ParseAddrPort(s.Listener.Addr().String()))(t)
}

// list adds programs in zone b to the service, whose health the EDS server checks.
func (h *harness) list(programs ...netip.AddrPort) {
	h.t.Helper()
	hosts := make([]string, len(programs))
	for i, at := range programs {
		hosts[i] = fmt.Sprintf(`{"ip_address":%q,"port":%d,"probe":true,"tags":{"az":"b"}}`, at.Addr(), at.Port())
	}
	h.requestService(201, "POST", `{"hosts":[`+strings.Join(hosts, ",")+`]}`)
}

// becomes waits until the endpoint is in a state, in service or not.
func (h *harness) becomes(at netip.AddrPort, state string, served bool) {
	h.t.Helper()
	err := localfleet.Eventually(testContext(h.t, 2*time.Minute), func(ctx context.Context) error { // one that is out is tried again after 30 s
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
		h.t.Fatalf("an endpoint does not become %s: %v", state, err)
	}
}

func TestLongEndpointThatLiesIsNamedAndStaysInService(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	h.eds()
	bad := program(t, func(*http.Request) bool { return true })
	h.list(bad, program(t, func(*http.Request) bool { return false }))
	h.envoy(envoy.GRPC)
	defer h.load().Stop()
	h.becomes(bad, "lying", true)
}

func TestLongLyingEndpointIsOutUntilItsRequestsSucceed(t *testing.T) {
	t.Parallel()
	p := newServerPair(t, "--believe-envoys")
	var broken atomic.Bool
	broken.Store(true)
	bad := program(t, func(*http.Request) bool { return broken.Load() })
	p.list(bad, program(t, func(*http.Request) bool { return false }))
	p.envoyOfBoth(envoy.GRPC)
	p.awaitHealthyCount(localfleet.Backend, 2)
	load := p.load()
	for _, p.API = range p.api { // the Envoy reports to one of them
		p.becomes(bad, "lying", false)
	}
	p.awaitHealthyCount(localfleet.Backend, 1)
	load.Stop()
	p.assertNoFailures(p.load())
	broken.Store(false)
	defer p.load().Stop()
	for _, p.API = range p.api {
		p.becomes(bad, "healthy", true)
	}
}

func TestLongZoneUsesAnEndpointLastThatItAloneDoesNotReach(t *testing.T) {
	t.Parallel()
	goCaller := programs(t, callers.Go).Callers[callers.Go] // Building it can take longer than the loads last.
	h := newHarness(t)
	h.eds("--near", "zone")
	bad, good := program(t, func(r *http.Request) bool { return r.URL.Path == "/b" }), program(t, func(*http.Request) bool { return false })
	h.list(bad, good)
	h.envoy(envoy.GRPC, "--zone", "a", "--no-retries")
	other := mustFunc(localfleet.FreeAddresses())(t)
	mustFunc(h.StartEnvoy(string(envoy.GRPC), "--listen", other.Listener, "--admin", other.Admin, "--zone", "b", "--no-retries"))(t)
	h.eventually("the Envoy in zone b", localfleet.NewAdmin(other.Admin).Ready)
	h.awaitHealthyCount(localfleet.Backend, 2)
	here := h.load()
	there := localfleet.StartLoad(testContext(t, 3*time.Minute), localfleet.NewClient(other.Listener, true).WithPath("/b"), 200)
	h.eventually("zone b uses the endpoint last", func(ctx context.Context) error {
		body, err := h.API.Expect(ctx, http.StatusOK, http.MethodGet, "/status", "")
		if err == nil && !strings.Contains(body, fmt.Sprintf("all requests from zone b to %s fail, but requests from other zones succeed; clients in that zone now use it only as a last resort", bad)) {
			err = fmt.Errorf("the status is %s", body)
		}
		return err
	})
	h.eventually("requests from zone b succeed", func(context.Context) error {
		if last := there.Answers(); len(last) < 20 || len(last[len(last)-20:].Failed()) > 0 {
			return errors.New("some of the last 20 requests failed")
		}
		return nil
	})
	o := h.callerOptions(goCaller, "--zone", "b")
	o.Target = "xds:///" + h.Service
	h.caller(o).awaitBackends(good.String())
	there.Stop()
	h.becomes(bad, "healthy", true)
	h.assertNoFailures(here)
}
