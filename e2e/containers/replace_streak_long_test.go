package containers

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

// The service is sticky, so all requests for the failing URL reach the new container, which gets no others. Counts
// cannot tell that from a bad release.
func TestReleaseReplaceCanIgnoreOneCallerWhoRepeatsAFailingURL(t *testing.T) {
	harness.Parallel(t)
	const runSticky = runShop + "--label rollcall.sticky=true "
	f := newContainerFleet(t, "docker")
	f.Sh(runSticky + "my/shop:1")
	f.awaitEndpoints(1)
	dynamic := f.StartOn(fleetServer, "rollcall envoy run --dynamic --listen 127.0.0.1:10001 --admin 127.0.0.1:9902")
	harness.AwaitLog(t, dynamic, "Envoy takes requests")
	replace := f.Start("sh -c 'exec rollcall replace shop --settle 1h --ignore-failing-requests -- " + runSticky + "my/shop:2'")
	harness.AwaitLog(t, replace, "watching it for")

	transport := &http.Transport{DialContext: f.Dialer(fleetServer), DisableKeepAlives: true}
	get := func(path, cookie string) http.Header {
		req := must.Get(http.NewRequestWithContext(harness.Context(t), http.MethodGet, "http://127.0.0.1:10001"+path, nil))(t)
		req.Host = "shop"
		req.Header.Set("Cookie", cookie)
		resp := must.Get(transport.RoundTrip(req))(t)
		must.NoError(t, resp.Body.Close())
		return resp.Header
	}
	cookies := make(map[string]string) // By release.
	harness.Eventually(t, func(context.Context) error {
		header := get("/", "")
		cookies[header.Get("X-Release")], _, _ = strings.Cut(header.Get("Set-Cookie"), ";")
		if cookies["1"] == "" || cookies["2"] == "" {
			return fmt.Errorf("the sessions are %v", cookies)
		}
		return nil
	})

	admin := localfleet.NewAPIVia("127.0.0.1:9902", f.Dialer(fleetServer))
	penalizedRounds := 0
	must.NoError(t, replace.Await(harness.ContextFor(t, 5*harness.Timeout), func(ctx context.Context) error {
		get("/", cookies["1"])
		get("/broken", cookies["2"])
		time.Sleep(3 * time.Second) // This sets the rate of the requests.
		clusters := must.Get(admin.Expect(ctx, http.StatusOK, http.MethodGet, "/clusters", ""))(t)
		if strings.Contains(clusters, "::weight::10\n") {
			penalizedRounds++
		}
		if penalizedRounds < 2 {
			return errors.New("the new container has not been penalized for a whole round")
		}
		return nil
	}))
	must.NoError(t, syscall.Kill(harness.ChildOf(t, replace.PID()), syscall.SIGINT))
	harness.AssertContains(t, harness.AwaitExit(t, replace, 1), "undoing this step: interrupted")
}
