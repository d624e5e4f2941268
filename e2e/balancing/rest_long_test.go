package balancing

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/mixed"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/envoy"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

// isDegraded reports whether Envoy has an endpoint of the service as degraded.
func isDegraded(ctx context.Context, h *harness.Fleet, service string) (bool, error) {
	hosts, err := h.Admin.Hosts(ctx, service)
	return slices.ContainsFunc(hosts, func(h localfleet.HostStatus) bool { return h.Health.EDS == "DEGRADED" }), err
}

// awaitRest sends requests until Envoy has an endpoint as degraded.
func (s *balancedService) awaitRest() {
	s.T.Helper()
	s.Eventually("an endpoint rests", func(ctx context.Context) error {
		s.sendInTurn(10, "/")
		time.Sleep(100 * time.Millisecond) // This limits the load.
		rests, err := isDegraded(ctx, s.Fleet, s.name)
		if err == nil && !rests {
			err = errors.New("none is degraded")
		}
		return err
	})
}

func TestReleaseBrokenEndpointRestsUntilItRecovers(t *testing.T) {
	harness.Parallel(t)
	harness.ForEachEnvoy(t, func(t *testing.T, path string, api envoy.API) {
		h := harness.New(t)
		h.Options.Envoy = path
		h.AddEDS()
		h.AddDynamicEnvoy(api)
		shop := newBalancedService(h, "shop")
		broken := shop.addEndpoints(0, untagged(2)...)[0]
		broken.fails.Store(true)
		shop.awaitRest()
		h.Eventually("it gets no requests", func(context.Context) error {
			if failed := shop.sendInTurn(100, "/"); failed > 0 {
				return fmt.Errorf("%d of 100 have failed", failed)
			}
			return nil
		})
		const reason = "it is resting, because all requests to it fail"
		h.AwaitWords(reason, "hosts", "shop")
		history := h.AwaitWords(reason, "history", "shop")
		if regexp.MustCompile(`\bup +yes\n.*resting`).MatchString(history) {
			t.Errorf("the history calls a resting endpoint up:\n%s", history)
		}
		h.AwaitWords("it is resting", "status")

		broken.fails.Store(false)
		shop.startLoad("/", 20)
		h.Eventually("the rest is over", harness.Paced(func(context.Context) error {
			if _, hosts := harness.Rollcall(t, "hosts", "shop", "--server", h.Addresses.HTTP); strings.Contains(hosts, "resting") {
				return errors.New(hosts)
			}
			return nil
		}))
	})
}

// Only the current server rests endpoints, so Envoy subscribes before the other one starts.
func TestReleaseFailingEndpointRestsWithServersOfTwoVersions(t *testing.T) {
	harness.Parallel(t)
	f := mixed.New(t, harness.Binary)
	f.AddDynamicEnvoy(envoy.DeltaADS, "--eds", f.At[1].XDS)
	f.StartServer(1, harness.LastRelease(t))
	shop := newBalancedService(f.Fleet, "shop")
	shop.addEndpoints(0, untagged(2)...)[0].fails.Store(true)
	shop.awaitRest()
}

// registerBusyApp registers an application that answers with its address, but only while no one holds busy.
func registerBusyApp(h *harness.Fleet, service, registration string, busy *sync.RWMutex) (addr string) {
	app := httptest.NewUnstartedServer(nil)
	addr = app.Listener.Addr().String()
	app.Config.Handler = http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		busy.RLock()
		defer busy.RUnlock()
		_, _ = io.WriteString(w, addr)
	})
	app.Start()
	h.T.Cleanup(app.Close)
	h.Request(http.StatusOK, http.MethodPut, "/register/"+service+"/"+addr, registration)
	return addr
}

func TestReleaseBusyEndpointsLoseNoRequestAndNoSession(t *testing.T) {
	harness.Parallel(t)
	const busyTime = 25 * time.Second
	p := harness.NewPair(t)
	var busy, idle sync.RWMutex
	registerBusyApp(p.Fleet, "alone", `{}`, &busy)
	home := registerBusyApp(p.Fleet, "sticky", `{"sticky":true}`, &busy)
	registerBusyApp(p.Fleet, "sticky", `{"sticky":true}`, &idle)
	canary := registerBusyApp(p.Fleet, "split", `{"tags":{"version":"2"}}`, &busy)
	registerBusyApp(p.Fleet, "split", `{"tags":{"version":"1"}}`, &idle)
	p.AddDynamicEnvoy(envoy.DeltaADS, "--eds", p.At[1].XDS)
	p.AwaitHealthyCount("alone", 1)
	p.AwaitHealthyCount("split", 2)
	p.Rollcall("split", "split", "version=2:50%", "rest:", "--wait")
	var cookie string
	p.Eventually("a session begins at the busy endpoint", func(ctx context.Context) error {
		r, err := p.Proxy(ctx, http.MethodPost, "sticky", "/")
		if err != nil || r.Text != home || len(r.Cookies()) == 0 {
			return fmt.Errorf("the answer is %q, error %v", r.Text, err)
		}
		cookie, _, _ = strings.Cut(r.Header.Get("Set-Cookie"), ";")
		return nil
	})

	var requests sync.WaitGroup
	var mu sync.Mutex
	answers := make(map[string]int)
	send := func(service string, headers ...string) {
		requests.Go(func() {
			r, err := p.Proxy(harness.ContextFor(t, 3*harness.Timeout), http.MethodPost, service, "/", headers...)
			if err != nil || r.StatusCode != http.StatusOK || (len(headers) > 0 && r.Text != home) {
				t.Errorf("%s with %q: the answer is %q, error %v", service, headers, r.Text, err)
			}
			mu.Lock()
			defer mu.Unlock()
			answers[r.Text]++
		})
	}
	const rounds = 100
	hasRested := false
	func() {
		busy.Lock()
		defer busy.Unlock()
		for range rounds {
			send("alone")
			send("split")
			send("sticky")
			send("sticky", "Cookie", cookie)
			time.Sleep(busyTime / rounds) // This sets the rate of the requests.
			hasRested = hasRested || must.Get(isDegraded(t.Context(), p.Fleet, "sticky"))(t)
		}
	}()
	requests.Wait()
	if !hasRested {
		t.Error("the sticky endpoint has not rested, so its session was never at risk")
	}
	if got := answers[canary]; got < rounds*4/10 {
		t.Errorf("the canary got %d of %d requests, want half", got, rounds)
	}
}
