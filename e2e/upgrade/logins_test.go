package upgrade

import (
	"net/http"
	"strings"
	"testing"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/mixed"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

// A server of the last release refuses a new login unless the other server says that it enforces logins.
func TestLoginsAreEnforcedByServersOfTwoVersions(t *testing.T) {
	harness.Parallel(t)
	mixed.InBothOrders(t, func(t *testing.T, first, second string) {
		f := mixed.New(t, first)
		f.StartServer(1, second)
		f.AddUpstream("--service", "wiki")
		f.AddUpstream("--service", "blog", "--forward-auth", "required")
		gatePort, gateStatus := startStatusApp(t)
		f.Request(http.StatusCreated, http.MethodPost, "/edsservice/gate", localfleet.HostList(gatePort))
		proxies := addDynamicEnvoys(f, second, first)
		awaitStatus := func(service string, want int) {
			t.Helper()
			for _, proxy := range proxies {
				proxy.AwaitProxied(service, "/", want, "")
			}
		}
		awaitStatus("wiki", http.StatusOK)
		awaitStatus("blog", http.StatusServiceUnavailable)
		for i := range f.APIs {
			status := f.AwaitCommandAt(i, 5, "status", "Envoy answers requests for blog with 503")
			if strings.Contains(status, "may let everyone in") {
				t.Errorf("server %d doubts that the other one enforces a required login:\n%s", i, status)
			}
		}

		gateStatus.Store(http.StatusUnauthorized)
		for i, service := range []string{"wiki", "blog"} {
			f.AwaitCommandAt(i, 0, "set "+service+" --forward-auth gate/check")
			awaitStatus(service, http.StatusUnauthorized)
		}
		f.AwaitVerdictAt("all is well", 0, 1)

		// The second server removes the login that the first one has set.
		f.AwaitCommandAt(1, 0, "set wiki --forward-auth auto")
		awaitStatus("wiki", http.StatusOK)
		gateStatus.Store(http.StatusOK)
		awaitStatus("blog", http.StatusOK)
	})
}
