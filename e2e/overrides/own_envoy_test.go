package overrides

import (
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/docs"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/envoy"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

func writeTempFile(t *testing.T, name, text string) string {
	path := filepath.Join(t.TempDir(), name)
	must.NoError(t, os.WriteFile(path, []byte(text), 0o600))
	return path
}

func TestRampFromTheManualsFileIsRolledBackThroughTheSampleListener(t *testing.T) {
	harness.Parallel(t)
	h := harness.New(t)
	h.Service = "payments"
	h.AddEDS()
	h.AddUpstream("--tag", "version=1")
	port := func(addr string) string { return addr[strings.LastIndexByte(addr, ':')+1:] }
	h.Rollcall("route", "set", h.Service, h.Service) // The sample is public, so it serves only routes.
	h.AddEnvoyWithBootstrap(writeTempFile(t, "envoy.yaml", strings.NewReplacer(
		"9901", port(h.Addresses.Admin), "10000", port(h.Addresses.Listener), "18000", port(h.Addresses.XDS),
	).Replace(string(harness.ReadFile(t, "envoy/own-listener.yaml")))))
	h.AwaitProxied(h.Service, "/", http.StatusOK, "")
	h.AwaitReportedLoad(h.Service, func(s client.Service) bool { return s.Load != nil })
	apply := func(text string) {
		t.Helper()
		output := h.AwaitWords("acknowledged by every Envoy", "apply", "--wait", "--actor", "ci", "-f", writeTempFile(t, "fleet.yaml", text))
		docs.AssertNoWarning(t, "apply", output)
	}
	apply("services: {payments: {split: {tag: version, shares: {2: 0}, rest: 100}}}")

	bad := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusInternalServerError) }))
	t.Cleanup(bad.Close)
	addr := bad.Listener.Addr().(*net.TCPAddr)
	h.RequestService(http.StatusCreated, http.MethodPost, fmt.Sprintf(`{"hosts":[{"ip_address":%q,"port":%d,"tags":{"version":"2"}}]}`, addr.IP, addr.Port))
	apply(docs.CodeBlockWith(t, docs.ReleasesPage, "yaml", "split:"))
	load := h.StartLoadOn(h.Service)
	h.AwaitWords("version=2 no longer gets traffic: its ramp was rolled back", "status")
	load.Stop()
}

func TestEnvoyThatPollsSlowlyIsExplainedToRampsAndDrains(t *testing.T) {
	harness.Parallel(t)
	h := harness.New(t)
	h.AddEDS()
	drained, staying := h.AddUpstream(), h.AddUpstream()
	h.AwaitServedCount(h.Service, 2)
	must.Get(h.Envoy(harness.Context(t), string(envoy.REST), "--refresh-delay", "1h"))(t)
	h.AwaitUpstreams(drained, staying)

	h.AwaitOutput(5, []string{"not every Envoy has acknowledged", "shorten its refresh_delay"},
		"drain", h.Service, localfleet.LoopbackAddr(drained.Port), "--wait-timeout", "1s")
	h.AwaitOutput(0, []string{"warning: failed requests cannot roll back the ramp"},
		"split", h.Service, "version=2", "--ramp", "5%/1h,100%")
}
