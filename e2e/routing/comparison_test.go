package routing

import (
	"context"
	"fmt"
	"maps"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/docs"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

// difference is one fact about a request that changes when the request goes through Envoy.
type difference struct {
	comparedPath
	request         string // The name of a comparedRequest.
	fact            string // A key of facts.
	direct, proxied string // Empty if the fact is absent.
}

// comparedPath is a way from a caller to the application.
type comparedPath struct {
	listener                  listenerKind
	callerHTTP2, serviceHTTP2 bool
}

func (p comparedPath) String() string {
	protocol := map[bool]string{false: "http1", true: "h2"}
	return fmt.Sprintf("%s caller, %s listener, %s service", protocol[p.callerHTTP2], p.listener, protocol[p.serviceHTTP2])
}

// isAbout reports whether the difference concerns one of the given facts.
func (d difference) isAbout(facts ...string) bool { return slices.Contains(facts, d.fact) }

// isAddition reports whether the direct call lacks the fact.
func (d difference) isAddition() bool { return d.direct == "" }

// isRemoval reports whether the call through Envoy lacks the fact.
func (d difference) isRemoval() bool { return d.proxied == "" }

// isRefusal reports whether Envoy answered the request itself with the given status.
func (d difference) isRefusal(status int) bool {
	return d.fact == factOutcome && strings.HasPrefix(d.proxied, fmt.Sprint(status, " "))
}

// The same request must give the same result with and without Envoy, both for the application and for the caller.
func TestProxiedRequestsDifferFromDirectOnesOnlyAsIntended(t *testing.T) {
	harness.Parallel(t)
	var seen sync.Map // The intended differences that have occurred, by their index.
	var compared atomic.Int32
	kinds := []listenerKind{dynamicListener, httpsListener, serviceListener}
	t.Cleanup(func() { // This runs after the parallel subtests.
		for i, intended := range intendedDifferences {
			if _, occurred := seen.Load(i); !occurred && int(compared.Load()) == len(kinds) {
				t.Errorf("no request shows this difference, so remove it from the list: %s", intended.text)
			}
		}
	})
	for _, kind := range kinds {
		t.Run(string(kind), func(t *testing.T) {
			harness.Parallel(t)
			for _, d := range compareThrough(t, kind) {
				i := slices.IndexFunc(intendedDifferences, func(intended intendedDifference) bool { return intended.covers(d) })
				if i < 0 {
					t.Errorf("%s (%s): %s is %.200q directly, and %.200q through Envoy",
						d.request, d.comparedPath, d.fact, d.direct, d.proxied)
				}
				seen.Store(i, true)
			}
			compared.Add(1)
		})
	}
}

// compareThrough sends every request directly and through a listener, with each combination of protocols.
func compareThrough(t *testing.T, kind listenerKind) (all []difference) {
	const http2Host = "h2.example.test"
	app := newComparedApp(t)
	f := &frontProxy{HTTPS: harness.New(t).NewHTTPS(), kind: kind}
	f.AddEDS()
	hosts := map[string]bool{appHost: false}
	if kind != serviceListener { // That listener speaks only HTTP/1.1 to endpoints.
		hosts[http2Host] = true
		f.RequestWithHeaders(http.StatusOK, http.MethodPatch, "/edsservice/"+http2Host+"?ahead=true", `{"protocol":"h2"}`)
	}
	for host := range hosts {
		f.RequestWithHeaders(http.StatusCreated, http.MethodPost, "/edsservice/"+host, localfleet.HostList(app.port))
	}
	f.startEnvoy("--grpc-web")
	dialApp := func(ctx context.Context, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "tcp", localfleet.LoopbackAddr(app.port))
	}
	scheme, _, _ := strings.Cut(f.appURL(), ":")
	for host, serviceHTTP2 := range hosts {
		f.awaitHost(host)
		for _, callerHTTP2 := range []bool{false, true} {
			direct := comparingCaller{app, dialApp, "http://" + host, callerHTTP2}
			proxied := comparingCaller{app, f.connect, scheme + "://" + host, callerHTTP2}
			for _, request := range comparedRequests {
				if request.appliesTo(callerHTTP2, serviceHTTP2) {
					base := difference{comparedPath: comparedPath{kind, callerHTTP2, serviceHTTP2}, request: request.name}
					all = append(all, compare(t, base, direct.send(t, request), proxied.send(t, request))...)
				}
			}
		}
	}
	return all
}

// compare returns a copy of base for each fact that differs. If the outcomes differ, the other facts are left out.
func compare(t *testing.T, base difference, direct, proxied facts) (found []difference) {
	t.Helper()
	if !strings.HasSuffix(direct[factOutcome], fromApplication) {
		t.Errorf("%s (%s): even the direct call gets %s", base.request, base.comparedPath, direct[factOutcome])
	}
	names := []string{factOutcome}
	if direct[factOutcome] == proxied[factOutcome] {
		union := maps.Clone(direct)
		maps.Copy(union, proxied)
		names = slices.Sorted(maps.Keys(union))
	}
	for _, name := range names {
		if direct[name] != proxied[name] {
			base.fact, base.direct, base.proxied = name, direct[name], proxied[name]
			found = append(found, base)
		}
	}
	return found
}

func TestManualListsTheIntendedDifferences(t *testing.T) {
	harness.Parallel(t)
	page := docs.Text(t, docs.EnvoyPage)
	_, section, _ := strings.Cut(page, "\n## Differences from a direct call\n")
	_, table, _ := strings.Cut(section, "|---|---|\n")
	table, _, _ = strings.Cut(table, "\n\n")
	var rows []string
	for _, intended := range intendedDifferences {
		rows = append(rows, fmt.Sprintf("| %s | %s |", intended.subject, intended.text))
	}
	if want := strings.Join(rows, "\n"); table != want {
		t.Errorf("the table of differences in %s should have these rows:\n%s", docs.EnvoyPage, want)
	}
}
