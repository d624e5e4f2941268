package status

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/e2e/harness/testfleet"
	"github.com/rollcall-fleet/rollcall/envoy"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

// awaitOnlyProblem waits until the verdict at a server has one problem, which has the given kind and contains text.
func awaitOnlyProblem(h *harness.Fleet, server localfleet.Addresses, kind, text string) {
	h.T.Helper()
	awaitProblems(h, server, kind+": "+text, func(problems []client.Seen) bool {
		return len(problems) == 1 && hasProblem(problems, kind, text)
	})
}

func awaitProblems(h *harness.Fleet, server localfleet.Addresses, what string, holds func([]client.Seen) bool) {
	h.T.Helper()
	api := localfleet.NewAPI(server.HTTP)
	h.Eventually(what, func(ctx context.Context) error {
		var verdict client.Verdict
		err := api.Get(ctx, "/verdict", &verdict)
		if err == nil && !holds(verdict.Problems) {
			err = fmt.Errorf("the problems are %+v", verdict.Problems)
		}
		return err
	})
}

func hasProblem(problems []client.Seen, kind, text string) bool {
	return slices.ContainsFunc(problems, func(p client.Seen) bool { return p.Kind == kind && strings.Contains(p.Text, text) })
}

func isWell(problems []client.Seen) bool { return len(problems) == 0 }

func TestEveryServerReportsWhereALoginCannotBeEnforced(t *testing.T) {
	harness.Parallel(t)
	p := harness.NewPair(t)
	asked := p.At[1] // The Envoys connect to the other server.
	p.Rollcall("set", "wiki", "--forward-auth", "gate/check", "--ahead")
	p.AddDynamicEnvoy(envoy.DeltaADS)
	awaitProblems(p.Fleet, asked, "all is well before either service exists", isWell)

	app := startApp(p.Fleet, harness.Echo)
	addService(p.Fleet, "wiki", app)
	awaitOnlyProblem(p.Fleet, asked, "login_down", "gate: the login service of wiki has no endpoint in service")
	awaitOpening(p, 5, "problem: requests to wiki fail\n", "the login service of wiki")
	addService(p.Fleet, "gate", startApp(p.Fleet, harness.Echo))
	p.AwaitProxied("wiki", "/", http.StatusOK, "")
	awaitProblems(p.Fleet, asked, "all is well", isWell)

	for _, tt := range []struct {
		args       []string
		kind, text string
	}{
		{[]string{"--service", "wiki"}, "denied", "no endpoints of wiki: a login is required, which --service"},
		{[]string{"--dynamic", "--tcp", localfleet.LoopbackAddr(harness.FreePort(t)) + "=wiki"}, "denied", "remove that --tcp entry"},
		{[]string{"--dynamic", "--envoy", harness.FetchOldestEnvoy(t)}, "login_down", "answers requests for wiki with 503"},
	} {
		at := harness.FreeAddresses(t)
		extra := p.StartRollcall(t.TempDir(), slices.Concat([]string{
			"envoy", "run", "--envoy", harness.EnvoyPath, "--eds", p.At[0].XDS, "--listen", at.Listener, "--admin", at.Admin,
		}, tt.args)...)
		awaitOnlyProblem(p.Fleet, asked, tt.kind, tt.text)
		if tt.kind == "login_down" {
			awaitOpening(p, 5, "problem: requests to wiki fail\n", tt.text)
		}
		must.NoError(t, extra.Stop(harness.Context(t)))
	}

	addService(p.Fleet, "alias", app)
	awaitOnlyProblem(p.Fleet, asked, "unprotected", "wiki: the service alias leads to its endpoint "+app)
	p.Rollcall("dismiss", "unprotected", "--service", "wiki", "alias", "--lasting", "--reason", "intended")
	awaitProblems(p.Fleet, asked, "all is well after the dismissal", isWell)

	p.AwaitCommandAt(1, 0, "dismiss --list", "unprotected", "wiki", "alias", "intended")
	p.AwaitCommandAt(1, 0, "dismiss unprotected --undo", "no longer dismissed: unprotected wiki alias")
	awaitOnlyProblem(p.Fleet, asked, "unprotected", "wiki: the service alias leads to its endpoint "+app)
	p.AwaitCommandAt(0, 0, "audit", "dismissal undone", "unprotected alias (lasting)")
	p.Rollcall("dismiss", "unprotected", "--service", "wiki", "alias")
	awaitProblems(p.Fleet, asked, "all is well after the dismissal", isWell)
	p.AwaitCommandAt(0, 0, "dismiss --list", "no lasting dismissals")

	// That dismissal does not cover the next time at which the service has no login.
	p.Rollcall("set", "alias", "--allow", "127.0.0.1")
	p.Rollcall("set", "alias", "--forward-auth", "auto", "--yes")
	awaitOnlyProblem(p.Fleet, asked, "unprotected", "wiki: the service alias leads to its endpoint "+app)
}

func TestSiteChecksAndChallengesNeedNoLogin(t *testing.T) {
	harness.Parallel(t)
	for _, login := range []string{"--forward-auth=gate/check", "--users=ann"} {
		t.Run(login, func(t *testing.T) {
			harness.Parallel(t)
			assertOnlyPagesNeedLogin(t, login)
		})
	}
}

func assertOnlyPagesNeedLogin(t *testing.T, login string) {
	const host, challenge = "wiki.example.org", "/.well-known/acme-challenge/token"
	h := harness.New(t)
	h.AddEDS()
	site := h.NewHTTPS()
	site.Issue(host)
	h.Rollcall("set", "wiki", login, "--ahead")
	addService(h, "wiki", startApp(h, harness.Echo))
	addService(h, "gate", startApp(h, func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusUnauthorized) }))
	h.Rollcall("route", "set", host, "wiki")
	redirect := localfleet.LoopbackAddr(harness.FreePort(t))
	h.AddDynamicEnvoy(envoy.DeltaADS, "--tls-dir", site.LiveDir(), "--redirect", redirect, "--acme", startApp(h, harness.Echo))

	for what, tt := range map[string]struct {
		caller *testfleet.Client
		want   int
	}{
		"a page":       {site.Caller(host), http.StatusUnauthorized},
		"a site check": {site.Caller(host).WithPath("/.well-known/rollcall-check/1"), http.StatusOK},
		"a challenge":  {testfleet.NewClient(redirect, false).WithHost(host).WithPath(challenge), http.StatusOK},
	} {
		h.Eventually(what, func(ctx context.Context) error {
			if got := tt.caller.Get(ctx); got.Status != tt.want {
				return fmt.Errorf("got %+v, want status %d", got, tt.want)
			}
			return nil
		})
	}
}
