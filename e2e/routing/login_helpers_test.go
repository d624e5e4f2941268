package routing

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"net"
	"net/http"
	"net/http/httptest"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/envoy"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

const (
	wikiURL  = "https://wiki.example.org/"
	password = "Bearer secret" // The Authorization header that the login service approves.
)

// loginSite has the service wiki, which the login service gate protects, and the unprotected service shop. Each has a host
// below example.org.
type loginSite struct {
	*site
	server *localfleet.Process
	gate   *httptest.Server
	wiki   *httptest.Server

	unapproved atomic.Int64                 // The requests without the password that have reached a protected application.
	gateFault  atomic.Pointer[http.Handler] // Replaces the login service's behaviour, if it is set.
	lastCheck  atomic.Pointer[http.Request] // The login service's latest request.
}

// newLoginSite starts the EDS server and the applications, but no Envoy.
func newLoginSite(t *testing.T) *loginSite {
	t.Helper()
	s := &loginSite{site: newSiteCaller(harness.New(t))}
	s.server = s.AddEDS("--consul") // The agents of package mixed need it.
	s.gate = s.serve(http.HandlerFunc(s.check))
	s.register("gate", s.gate, "")
	s.Rollcall("set", "wiki", "--forward-auth", "gate/check", "--ahead")
	s.wiki = s.startProtectedApp()
	s.register("wiki", s.wiki, "")
	s.register("shop", s.serve(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {})), "")
	for _, service := range []string{"gate", "wiki", "shop"} {
		s.AwaitServedCount(service, 1)
	}
	s.Rollcall("route", "set", "wiki.example.org", "wiki")
	s.Rollcall("route", "set", "shop.example.org", "shop")
	return s
}

// check is the login service. Its path /check approves the password, and /ping approves everyone.
func (s *loginSite) check(w http.ResponseWriter, r *http.Request) {
	s.lastCheck.Store(r)
	switch fault := s.gateFault.Load(); {
	case fault != nil:
		(*fault).ServeHTTP(w, r)
	case r.URL.Path == "/ping":
	case r.URL.Path == "/check" && r.Header.Get("Authorization") == password:
		w.Header().Set("Remote-User", "ann")
		w.Header().Set("Authorization", "Bearer from-the-login-service")
	default:
		w.Header().Set("WWW-Authenticate", "Bearer")
		w.WriteHeader(http.StatusUnauthorized)
	}
}

func (s *loginSite) replaceGate(handler http.HandlerFunc) {
	s.gateFault.Store(new(http.Handler(handler)))
}

func (s *loginSite) serve(handler http.Handler) *httptest.Server {
	server := httptest.NewServer(handler)
	s.T.Cleanup(func() { server.CloseClientConnections(); server.Close() })
	return server
}

// startProtectedApp starts an application that counts the requests without the password, and responds with the headers
// that it has received.
func (s *loginSite) startProtectedApp() *httptest.Server {
	return s.serve(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Authorization") != password {
			s.unapproved.Add(1)
		}
		_ = json.NewEncoder(w).Encode(r.Header)
	}))
}

// register registers an application over HTTP. moreFields is empty, or JSON members that each begin with a comma.
func (s *loginSite) register(service string, app *httptest.Server, moreFields string) {
	s.T.Helper()
	s.Request(http.StatusOK, http.MethodPut, registrationPath(service, app), `{"health":"tcp"`+moreFields+`}`)
}

func registrationPath(service string, app *httptest.Server) string {
	return "/register/" + service + "/" + app.Listener.Addr().String()
}

// startHTTPS starts the Envoy for outside callers, and waits until the unprotected service works.
func (s *loginSite) startHTTPS(args ...string) *localfleet.Process {
	s.T.Helper()
	process := s.AddDynamicEnvoy(envoy.DeltaADS, append(args, "--tls-dir", s.LiveDir())...)
	s.awaitStatus("https://shop.example.org/", http.StatusOK)
	return process
}

// newProxy returns the addresses of a further Envoy, which is not started yet.
func (s *loginSite) newProxy() *harness.Fleet {
	at := harness.FreeAddresses(s.T)
	at.HTTP, at.XDS = s.Addresses.HTTP, s.Addresses.XDS
	return harness.NewAt(s.T, at)
}

// startEnvoyForCalls starts an Envoy that asks the EDS server for the same listener as the Envoy for calls, whose own address
// is fixed.
func (s *loginSite) startEnvoyForCalls(forCalls *harness.Fleet) {
	at := forCalls.Addresses
	boot := forCalls.BootstrapWith("--dynamic", "--eds", at.XDS, "--listen", at.Listener, "--admin", at.Admin)
	node, _ := boot["node"].(map[string]any)
	node["metadata"] = map[string]any{"rollcall": map[string]any{
		"listen": []any{at.Listener}, "listener": map[string]any{"limit_hops": true}, "keep_forwarded_proto": true, "forward_auth": true,
		"access_lists": true,
	}}
	forCalls.AddEnvoyWithBootstrap(forCalls.WriteYAML("envoy.yaml", boot))
}

// assertAsks checks that url is refused without the password, and served with it.
func (s *loginSite) assertAsks(url string, headers ...string) {
	s.T.Helper()
	s.Eventually("the password opens "+url, func(ctx context.Context) error {
		resp, err := harness.ReadResponse(s.send(ctx, http.MethodGet, url, append(headers, "Authorization", password)...))
		if err == nil && resp.StatusCode != http.StatusOK {
			err = fmt.Errorf("status %d, body %q", resp.StatusCode, resp.Text)
		}
		return err
	})
	for _, method := range []string{http.MethodGet, http.MethodPost, http.MethodOptions} {
		resp := must.Get(harness.ReadResponse(s.send(s.T.Context(), method, url, headers...)))(s.T)
		if resp.StatusCode != http.StatusUnauthorized || resp.Header.Get("WWW-Authenticate") != "Bearer" {
			s.T.Errorf("%s %s without the password: status %d, headers %v", method, url, resp.StatusCode, resp.Header)
		}
	}
}

// callDuring requests url without the password before, while and after action runs. Every response must
// have one of the allowed statuses. A connection may fail, because action may reload Envoy.
func (s *loginSite) callDuring(url string, action func(), allowed ...int) {
	s.T.Helper()
	ctx, cancel := context.WithTimeout(s.T.Context(), 5*time.Minute)
	var caller sync.WaitGroup
	var responses atomic.Int64
	seen := make(map[int]int)
	caller.Go(func() {
		for pace := time.Tick(2 * time.Millisecond); ctx.Err() == nil; <-pace {
			if resp, err := harness.ReadResponse(s.send(ctx, http.MethodGet, url)); err == nil {
				seen[resp.StatusCode]++
				responses.Add(1)
			}
		}
	})
	defer func() {
		cancel()
		caller.Wait()
		if slices.ContainsFunc(slices.Collect(maps.Keys(seen)), func(status int) bool { return !slices.Contains(allowed, status) }) {
			s.T.Errorf("%s responded with %v, want only %v", url, seen, allowed)
		}
	}()
	awaitMore := func() {
		target := responses.Load() + 10
		s.Eventually("more responses", func(context.Context) error {
			if n := responses.Load(); n < target {
				return fmt.Errorf("there are %d of %d", n, target)
			}
			return nil
		})
	}
	awaitMore()
	action()
	awaitMore()
}

func portOf(app *httptest.Server) int { return app.Listener.Addr().(*net.TCPAddr).Port }

// awaitProblem waits until the status has a problem whose text contains all parts.
func awaitProblem(s *loginSite, parts ...string) {
	s.T.Helper()
	s.Eventually(fmt.Sprintf("a problem with %q", parts), func(ctx context.Context) error {
		var status client.Status
		err := s.API.Get(ctx, "/status", &status)
		if err == nil && !slices.ContainsFunc(status.Problems, func(f client.Finding) bool { return harness.ContainsAll(f.Text, parts) }) {
			err = fmt.Errorf("the problems are %+v", status.Problems)
		}
		return err
	})
}
