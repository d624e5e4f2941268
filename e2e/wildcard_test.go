package e2e

import (
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/rollcall-fleet/rollcall/e2e/callers"
	"github.com/rollcall-fleet/rollcall/envoy"
)

// namedApp starts an application that responds with name, and returns its address.
func namedApp(t *testing.T, name string) string {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { _, _ = w.Write([]byte(name)) }))
	t.Cleanup(server.Close)
	return server.Listener.Addr().String()
}

func TestMostSpecificHostGetsTheRequest(t *testing.T) {
	t.Parallel()
	built := programs(t, callers.Go)
	h := newHarness(t)
	policy := filepath.Join(t.TempDir(), "policy.yaml")
	must(t, 0, os.WriteFile(policy, []byte(`{blogs: ["*.example.org"], eu: ["*.example.org"], shop: ["*.example.org"]}`), 0o600))
	h.eds("--route-policy", policy)
	h.dynamicEnvoy(envoy.DeltaADS)
	h.startFromPage("rollcall register --service blogs", strings.NewReplacer("127.0.0.1:9100", namedApp(t, "blogs"), "'", ""), t.TempDir())
	for service, routes := range map[string]string{
		"eu": `"*.eu.example.org"`, "shop": `"shop.example.org","api.example.org/v1"`, "fallback": `"*.example.net"`,
	} {
		h.send(http.StatusOK, http.MethodPut, "/register/"+service+"/"+namedApp(t, service), `{"routes":[`+routes+`]}`)
	}
	h.send(http.StatusBadRequest, http.MethodPut, "/register/greedy/"+namedApp(t, "greedy"), `{"routes":["*"]}`)
	for host, want := range map[string]string{
		"ann.example.org": "blogs", "a.b.example.org": "blogs", "ANN.Example.org:8080": "blogs",
		"ann.eu.example.org": "eu", "shop.example.org": "shop", "fallback": "fallback",
	} {
		h.awaitProxied(host, "/", http.StatusOK, want)
	}
	h.awaitWords("--route-policy does not allow it *.example.net", "routes")
	unmatched := []string{"example.org", "a.example.net", "unknown", "127.0.0.1"}
	for _, host := range unmatched {
		h.awaitProxied(host, "/", http.StatusNotFound, "")
	}

	h.rollcall(strings.Fields(strings.ReplaceAll(commandsStarting(t, routingPage, "rollcall route set '*'")[0], "'", ""))[1:]...)
	for _, host := range unmatched {
		h.awaitProxied(host, "/", http.StatusOK, "fallback")
	}
	h.awaitProxied("shop", "/", http.StatusOK, "shop")
	h.awaitProxied("api.example.org", "/v1", http.StatusOK, "shop")
	h.awaitProxied("api.example.org", "/v2", http.StatusNotFound, "")

	backend := h.backend()
	h.request(http.StatusCreated, http.MethodPost, "/edsservice/payments", weighted(map[string]int{backend: 1}))
	h.caller(h.callerOptions(built.Callers[callers.Go])).awaitBackends(backend)

	h.awaitWords(`"*"`, "export")
	h.rollcall("route", "rm", "*", "--wait")
	h.awaitProxied("unknown", "/", http.StatusNotFound, "")
}

func TestWildcardsOverHTTPSNeedACertificateAndAPublicService(t *testing.T) {
	t.Parallel()
	f := newFrontProxy(t, httpsListener)
	f.register("admin")
	for _, host := range []string{"*.example.test", "*"} {
		f.rollcall("set", "admin", "--internal=false", "--wait")
		f.rollcall("route", "set", host, "admin", "--wait")
		f.awaitHost("ann.example.test")
		f.awaitHostStatus("ann.example.org", http.StatusMisdirectedRequest)
		f.rollcall("set", "admin", "--internal", "--wait")
		f.awaitHostStatus("ann.example.test", http.StatusNotFound)
		f.awaitHostStatus("127.0.0.1", http.StatusNotFound)
		f.awaitHost(appHost)
	}
	f.rollcall("route", "set", "*", appHost, "--wait")
	f.awaitHost("127.0.0.1")
	f.awaitHostStatus("admin", http.StatusMisdirectedRequest)
}

func TestServerOfThePreviousReleaseIgnoresOnlyTheWildcards(t *testing.T) {
	t.Parallel()
	f := newMixedFleet(t, binary)
	u := f.upstream("--route", "*.example.org,exact.test")
	app := namedApp(t, "blogs")
	f.call(f.api[0], http.MethodPut, "/register/blogs/"+app, `{"routes":["*.blogs.test","blogs.test"]}`)
	f.awaitWords("*.example.org", "routes")
	// The older server receives all of these in one message when it joins.
	for _, host := range []string{"*", "a.test", "*.b.test", "z.test"} {
		f.call(f.api[0], http.MethodPut, "/routes/"+host+"?ahead=true", `{"services":{"blogs":1}}`)
	}
	f.startServer(1, mustFunc(previousRelease())(t))

	old := newHarness(t)
	old.Addresses.XDS = f.at[1].XDS
	old.dynamicEnvoy(envoy.DeltaADS)
	for _, host := range []string{"blogs.test", "a.test", "z.test"} {
		old.awaitProxied(host, "/", http.StatusOK, "blogs")
	}
	old.awaitServiceUpstreams("exact.test", u)
	old.awaitProxied("ann.example.org", "/", http.StatusNotFound, "")

	must(t, 0, f.eds[1].Stop(testContext(t, waitTimeout)))
	f.startServer(1, binary)
	f.sameOverrides(4)
	old.awaitServiceUpstreams("ann.example.org", u)
	old.awaitProxied("unknown", "/", http.StatusOK, "blogs")
}
