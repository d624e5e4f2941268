package routing

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"sigs.k8s.io/yaml"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/docs"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/envoy"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

// The login service approves everyone at /ping, so the requests need no password.
func TestProtectedServiceHasTheFeaturesOfAnyOther(t *testing.T) {
	harness.Parallel(t)
	for _, api := range []envoy.API{envoy.DeltaADS, envoy.ADS} {
		t.Run(string(api), func(t *testing.T) {
			harness.Parallel(t)
			s := newLoginSite(t)
			s.Service = "dash"
			s.Rollcall("set", "dash", "--forward-auth", "gate/ping", "--ahead")
			process := s.AddDynamicEnvoy(api, "--access-log-format", "json")
			first := s.startNamedCopy("dash", "first", `,"hold":"30s"`)
			s.AwaitProxied("dash", "/", http.StatusOK, "first")

			s.assertWebSocketIsReportedAndOutlastsADrain(first)
			s.assertRestartHoldsRequests(first)
			s.assertSessionsStayInASplitRoute()

			log := finalLog(t, process)
			harness.AssertContains(t, log, `"upstream.service":"dash"`)
			if strings.Contains(log, `"upstream.service":"dash/login"`) {
				t.Error("the access log has the cluster's name instead of the service's")
			}
		})
	}
}

// startNamedCopy registers an application that responds with its name, and accepts WebSockets.
func (s *loginSite) startNamedCopy(service, name, moreFields string) *httptest.Server {
	s.T.Helper()
	app := s.serve(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Upgrade") != "" {
			harness.Echo(w, r)
			return
		}
		_, _ = io.WriteString(w, name)
	}))
	s.register(service, app, moreFields)
	return app
}

func (s *loginSite) assertWebSocketIsReportedAndOutlastsADrain(app *httptest.Server) {
	ws := s.OpenWebSocket("dash")
	defer ws.Close()
	s.AwaitReportedLoad("dash", func(svc client.Service) bool { return svc.Load != nil && svc.Load.InFlight == 1 })
	other := s.startNamedCopy("dash", "other", `,"hold":"30s"`)
	s.Eventually("Envoy's statistics have both copies under the service's name", func(ctx context.Context) error {
		healthy, err := s.Admin.HealthyCount(ctx, "dash")
		if err == nil && healthy != 2 {
			err = fmt.Errorf("they have %d", healthy)
		}
		return err
	})
	s.Rollcall("drain", "dash", app.Listener.Addr().String(), "--wait", "--linger", "1ms")
	for range 10 {
		if got := mustProxy(s.Fleet, http.MethodGet, "dash", "/"); got.Text != "other" {
			s.T.Fatalf("after the drain, the response is %d %q", got.StatusCode, got.Text)
		}
	}
	must.NoError(s.T, ws.Ping())
	s.Rollcall("undo", "dash", app.Listener.Addr().String(), "--wait")
	s.Request(http.StatusOK, http.MethodDelete, registrationPath("dash", other)+"?wait=acked", "")
}

func (s *loginSite) assertRestartHoldsRequests(only *httptest.Server) {
	s.Request(http.StatusOK, http.MethodDelete, registrationPath("dash", only)+"?wait=acked", "")
	only.Close()
	s.Service = "dash/login" // The admin interface lists clusters by their names.
	s.AwaitStandIn()
	s.Service = "dash"
	assertStatus := s.StartPost(s.T.Context(), "http://"+s.Addresses.Listener+"/", "held")
	s.AwaitHeld(1)
	s.startNamedCopy("dash", "second", `,"hold":"30s"`)
	assertStatus(http.StatusOK)
}

func (s *loginSite) assertSessionsStayInASplitRoute() {
	s.startNamedCopy("dash", "third", `,"hold":"30s"`)
	s.startNamedCopy("canary", "canary", "")
	s.AwaitHealthyCount("dash/login", 2)
	s.AwaitHealthyCount("canary", 1)
	s.Rollcall("set", "dash", "--sticky", "--wait")
	s.Rollcall("route", "set", "dash.example.org", "dash=2", "canary=1", "--wait")
	cookies := make(map[string]string) // By the name of the copy that has set it.
	s.Eventually("each copy starts a session", func(ctx context.Context) error {
		for range 20 {
			got := mustProxy(s.Fleet, http.MethodGet, "dash.example.org", "/")
			cookies[got.Text], _, _ = strings.Cut(got.Header.Get("Set-Cookie"), ";")
		}
		if len(cookies) != 3 {
			return fmt.Errorf("the cookies are %q", cookies)
		}
		return nil
	})
	for name, cookie := range cookies {
		for range 10 {
			if got := mustProxy(s.Fleet, http.MethodGet, "dash.example.org", "/", "Cookie", cookie); got.Text != name {
				s.T.Fatalf("the session of %s has moved to %q", name, got.Text)
			}
		}
	}
}

func TestClientThatCannotCheckALoginLosesTheServiceAndIsNamed(t *testing.T) {
	harness.Parallel(t)
	s := newLoginSite(t)
	shop := s.startNamedCopy("shop", "", "")
	nodes := []string{"delta", "plain", "polling"}
	var proxies []*harness.Fleet
	for i, api := range []envoy.API{envoy.DeltaADS, envoy.GRPC, envoy.REST} {
		proxy := s.newProxy()
		proxy.Service = "shop"
		proxy.AddEnvoy(api, "--node-id", nodes[i])
		proxies = append(proxies, proxy)
	}
	forwarder := s.newProxy()
	tcpAddr := localfleet.LoopbackAddr(harness.FreePort(t))
	forwarder.AddDynamicEnvoy(envoy.DeltaADS, "--node-id", "forwarder", "--tcp", tcpAddr+"=shop")
	forwarder.Addresses.Listener = tcpAddr
	forwarder.AwaitProxied("shop", "/", http.StatusOK, "")
	for _, proxy := range proxies {
		proxy.AwaitProxied("shop", "/", http.StatusOK, "")
	}

	s.AwaitOutput(0, []string{"get no endpoints of shop (delta, plain, polling)"}, "set", "shop", "--forward-auth", "gate/check", "--wait")
	for i, proxy := range proxies {
		proxy.AwaitProxied("shop", "/", http.StatusServiceUnavailable, "")
		awaitProblem(s, "Envoy "+nodes[i], "no endpoints of shop", "rollcall envoy run --dynamic")
	}
	awaitProblem(s, "Envoy forwarder", "no endpoints of shop", "remove that --tcp entry")
	if got, err := forwarder.Proxy(t.Context(), http.MethodGet, "shop", "/"); err == nil {
		t.Errorf("the TCP port responds with %d", got.StatusCode)
	}
	s.AwaitOutput(0, []string{"not sent to delta, plain, polling", "not sent to forwarder", "--dynamic"},
		"why", "shop", shop.Listener.Addr().String())

	s.Rollcall("set", "shop", "--forward-auth", "auto")
	for _, proxy := range append(proxies, forwarder) {
		proxy.AwaitProxied("shop", "/", http.StatusOK, "")
	}
}

func TestEnvoyThatChecksLoginsItselfSubscribesAsTheManualShows(t *testing.T) {
	harness.Parallel(t)
	s := newLoginSite(t)
	own := s.newProxy()
	at := own.Addresses
	boot := own.BootstrapWith("--service", "wiki", "--api", "ads", "--eds", at.XDS, "--listen", at.Listener, "--admin", at.Admin)
	var snippet map[string]any
	for _, block := range docs.CodeBlocks(t, docs.LoginPage, "yaml") {
		if strings.Contains(block, "eds_cluster_config") {
			must.NoError(t, yaml.Unmarshal([]byte(strings.ReplaceAll(block, "dash", "wiki")), &snippet))
		}
	}
	static, _ := boot["static_resources"].(map[string]any)
	clusters, _ := static["clusters"].([]any)
	for _, c := range clusters {
		if cluster, _ := c.(map[string]any); cluster["name"] == localfleet.Backend {
			cluster["eds_cluster_config"] = snippet["eds_cluster_config"]
		}
	}
	own.AddEnvoyWithBootstrap(own.WriteYAML("envoy.yaml", boot))
	own.AwaitProxied("wiki", "/", http.StatusOK, "")
	s.AwaitOutput(0, []string{"all is well"}, "status")
}
