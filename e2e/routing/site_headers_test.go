package routing

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/netip"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
	"github.com/rollcall-fleet/rollcall/upstream"
)

func appWithOwnHeaders() http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Server", "gunicorn")
		w.Header().Set("X-Frame-Options", "SAMEORIGIN")
		fmt.Fprint(w, r.RequestURI)
	})
}

func TestResponseHeadersArriveAsWritten(t *testing.T) {
	harness.Parallel(t)
	forEachEnvoyVersion(t, appWithOwnHeaders, func(t *testing.T, s *site, _ string) {
		s.startEnvoy()
		assertHeaders(t, "by default", s.get("https://example.org/").Header, map[string]string{"Server": "gunicorn"})
		s.runFromPage("rollcall set shop --headers")
		assertHeaders(t, "with the manual's command", s.get("https://example.org/").Header,
			map[string]string{"X-Frame-Options": "DENY", "Server": ""})

		want := map[string]string{
			"X-Share": "100%", "X-Escaped": "a%20b", "X-Machine": "%HOSTNAME%", "X-Off": "Off",
			"Permissions-Policy": `Camera=(), geolocation=(self "https://Maps.example.org") # 'ä' \n`,
			"X-Long":             strings.Repeat("%", 7000),
		}
		command := []string{"set", "shop", "--wait", "--sticky"}
		for name, value := range want {
			command = append(command, "--headers", name+": "+value)
		}
		want["Server"] = "gunicorn" // The command replaces the whole list.
		s.Rollcall(command...)
		assertHeaders(t, "after set", s.get("https://example.org/").Header, want)

		code, exported := harness.Rollcall(t, "export", "--server", s.Addresses.HTTP)
		if code != 0 || !strings.Contains(exported, `- "X-Share: 100%"`) {
			t.Fatalf("export exits with %d, and does not list the headers:\n%s", code, exported)
		}
		file := filepath.Join(t.TempDir(), "fleet.yaml")
		must.NoError(t, os.WriteFile(file, []byte(exported), 0o600))
		s.Rollcall("set", "shop", "--compress", "--for", "1h")
		s.Rollcall("undo", "shop", "--all", "--temporary", "--wait")
		assertHeaders(t, "after a temporary setting", s.get("https://example.org/").Header, want)
		s.AwaitOutput(0, []string{"\n  - X-Share: 100%\n", "\n  + X-Share: 99%\n"}, "set", "shop", "--headers", "X-Share: 99%", "--dry-run")
		s.Rollcall("set", "shop", "--headers", "auto", "--wait")
		assertHeaders(t, "after auto", s.get("https://example.org/").Header, map[string]string{"X-Share": ""})
		s.AwaitOutput(0, []string{"Headers of shop:", "\n  + X-Share: 100%\n"}, "apply", "-f", file, "--force", "--wait")
		assertHeaders(t, "after apply", s.get("https://example.org/").Header, want)
		s.Rollcall("diff", "-f", file)

		s.Rollcall("exclude", "shop", s.app, "--yes", "--wait")
		delete(want, "Server")
		assertHeaders(t, "Envoy's own 503", s.awaitStatus("https://example.org/", http.StatusServiceUnavailable).Header, want)
	})
}

// The label is tested with the agent, and the console's dialog with the console.
func TestHeaderThatBreaksResponsesIsRefusedWhereverItIsEntered(t *testing.T) {
	harness.Parallel(t)
	const header, reason = "Content-Length: 0", "the header Content-Length cannot be set or removed"
	h := harness.New(t)
	consul := localfleet.LoopbackAddr(harness.FreePort(t))
	h.AddEDS("--consul-http", consul)
	h.AddUpstream()
	file := h.WriteYAML("fleet.yaml", map[string]any{"services": map[string]any{h.Service: map[string]any{"headers": []string{header}}}})
	for _, args := range [][]string{
		{"set", h.Service, "--headers", header, "--server", h.Addresses.HTTP},
		{"apply", "-f", file, "--server", h.Addresses.HTTP},
		{"register", "--service", "shop", "--address", "127.0.0.1:9", "--health", "none", "--headers", header},
		{"run", "--service", "shop", "--port", "9", "--health", "none", "--headers", header, "--", "true"},
	} {
		if code, out := harness.Rollcall(t, args...); code == 0 || !strings.Contains(out, reason) {
			t.Errorf("rollcall %s exits with %d: %s", args[0], code, out)
		}
	}

	list := string(must.Get(json.Marshal([]string{"Server:", header}))(t))
	harness.AssertContains(t, h.Request(http.StatusBadRequest, http.MethodPatch, "/edsservice/"+h.Service, `{"headers":`+list+`}`), reason)
	_, answer := h.RequestWithHeaders(http.StatusBadRequest, http.MethodPut, "/register/shop/127.0.0.1:9", `{"health":"none","headers":`+list+`}`)
	harness.AssertContains(t, answer, reason)

	body := `{"Name":"shop","Port":9,"Meta":{"rollcall-headers":` + strconv.Quote(header) + `}}`
	req := must.Get(http.NewRequestWithContext(t.Context(), http.MethodPut, "http://"+consul+"/v1/agent/service/register", strings.NewReader(body)))(t)
	harness.AssertContains(t, must.Get(harness.ReadResponse(http.DefaultClient.Do(req)))(t).Text, reason)

	_, err := upstream.RegisterEndpoint(t.Context(), netip.MustParseAddrPort("127.0.0.1:9"), upstream.Service{Name: "shop"},
		upstream.WithHTTPSettings(fleet.HTTPSettings{Headers: header}))
	harness.AssertContains(t, fmt.Sprint(err), reason)
	h.AwaitWords("headers off default", "set", h.Service)
}
