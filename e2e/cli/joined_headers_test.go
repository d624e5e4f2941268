package cli

import (
	"fmt"
	"log/slog"
	"net/http"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
	"github.com/rollcall-fleet/rollcall/upstream"
)

const (
	joinedHeaders        = "X-Frame-Options: DENY, Vary: Origin"
	joinedHeadersWarning = "looks like a header"
)

func assertWarnsOnce(t *testing.T, source, output string) {
	t.Helper()
	if n := strings.Count(output, joinedHeadersWarning); n != 1 {
		t.Errorf("%s warns %d times, want once:\n%s", source, n, output)
	}
}

func TestCommandsWarnOnceAboutHeadersOnOneLine(t *testing.T) {
	harness.Parallel(t)
	h := harness.New(t)
	h.AddEDS()
	u := h.AddUpstream("--headers", joinedHeaders)
	h.AwaitListed(u)
	assertWarnsOnce(t, "upstream", u.Log())
	config := h.WriteYAML("web.yaml", map[string]any{"headers": joinedHeaders})
	file := h.WriteYAML("fleet.yaml", map[string]any{"services": map[string]any{h.Service: map[string]any{"headers": joinedHeaders}}})
	for _, line := range []string{
		"rollcall run --check --service shop --port 9000 --config " + config + " -- true",
		`env ROLLCALL_HEADERS='Server:\nVary: Origin' rollcall register --check --service shop --address 127.0.0.1:9000`,
		"rollcall apply --actor ann -f " + file + " --server " + h.Addresses.HTTP,
		"rollcall set " + h.Service + " --headers '" + joinedHeaders + "' --server " + h.Addresses.HTTP,
	} {
		assertWarnsOnce(t, line, harness.AwaitExit(t, harness.Terminal(t, t.TempDir(), line), 0))
	}
}

func TestAPIsWarnAboutHeadersOnOneLine(t *testing.T) {
	harness.Parallel(t)
	h := harness.New(t)
	consul := localfleet.LoopbackAddr(harness.FreePort(t))
	eds := h.AddEDS("--consul-http", consul)
	h.AwaitListed(h.AddUpstream())
	const field = `"headers":"` + joinedHeaders + `"`

	state := fmt.Sprintf(`{"services":{%q:{%s}}}`, h.Service, field)
	assertWarnsOnce(t, "PUT /declared", h.Request(http.StatusOK, http.MethodPut, "/declared/127.0.0.1?dry_run=true", state))
	assertWarnsOnce(t, "PATCH", h.RequestService(http.StatusOK, http.MethodPatch, "{"+field+"}"))
	assertWarnsOnce(t, "PATCH of another setting", h.RequestService(http.StatusOK, http.MethodPatch, `{"sticky":true}`))
	if answer := h.RequestService(http.StatusOK, http.MethodPatch, `{"headers":null}`); strings.Contains(answer, joinedHeadersWarning) {
		t.Errorf("the warning outlasts the headers: %s", answer)
	}

	h.Request(http.StatusOK, http.MethodPut, "/register/shop/"+localfleet.LoopbackAddr(harness.FreePort(t)), `{"health":"none",`+field+"}")
	h.AwaitLogLine(eds, "service=shop", joinedHeadersWarning)

	h.RequestAt(localfleet.NewAPI(consul), http.MethodPut, "/v1/agent/service/register",
		fmt.Sprintf(`{"Name":"cart","Port":%d,"Meta":{"rollcall-headers":%q}}`, harness.FreePort(t), joinedHeaders))
	h.AwaitLogLine(eds, "service=cart", joinedHeadersWarning)
}

func TestLibraryWarnsAboutHeadersOnOneLine(t *testing.T) {
	harness.Parallel(t)
	log := must.Get(os.Create(filepath.Join(t.TempDir(), "log")))(t)
	defer log.Close()
	addr := netip.MustParseAddrPort(localfleet.LoopbackAddr(harness.FreePort(t)))
	reg := must.Get(upstream.RegisterEndpoint(t.Context(), addr, upstream.Service{Name: "shop"},
		upstream.WithHTTPSettings(fleet.HTTPSettings{Headers: joinedHeaders}),
		upstream.WithLogger(slog.New(slog.NewTextHandler(log, nil)))))(t)
	defer reg.Close()
	assertWarnsOnce(t, "RegisterEndpoint", string(harness.ReadFile(t, log.Name())))
}
