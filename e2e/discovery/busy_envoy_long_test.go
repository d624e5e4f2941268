package discovery

import (
	"context"
	"fmt"
	"net/http"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/envoy"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

// Envoy is stopped while it has both a large response to read and a ping to send, and again while it reads.
func TestReleaseEnvoyThatIsBusyWithALargeServiceKeepsItsStream(t *testing.T) {
	harness.Parallel(t)
	h := harness.New(t)
	h.AddEDS()
	hosts := make([]string, 5000)
	for i := range hosts {
		hosts[i] = fmt.Sprintf(`{"ip_address":"127.64.%d.%d","port":9}`, i/250, i%250+1)
	}
	h.RequestService(http.StatusCreated, http.MethodPost, `{"hosts":[`+strings.Join(hosts, ",")+`]}`)
	bootstrap := h.WriteYAML("edited.yaml", h.BootstrapWith("--api", string(envoy.Delta), "--service", h.Service, "--eds", h.Addresses.XDS))
	// Each round has its own Envoy, because the previous round may leave a ping unanswered. An Envoy that is suspended in
	// that state can time out before it reads anything, whatever the server sends.
	for i := range 3 {
		p := harness.Start(t, localfleet.Command{
			Name: "envoy", Path: must.Get(envoy.Find(""))(t), LogFile: h.WriteYAML(fmt.Sprintf("envoy-%d.log", i), ""),
			Args: []string{"--config-path", bootstrap, "--use-dynamic-base-id", "--concurrency", "1"},
		})
		must.NoError(t, p.Await(harness.Context(t), h.Admin.Ready))
		stop := func(d time.Duration, meanwhile func()) {
			must.NoError(t, p.Signal(syscall.SIGSTOP))
			meanwhile()
			time.Sleep(d) // This is how long Envoy stays suspended.
			must.NoError(t, p.Signal(syscall.SIGCONT))
		}
		stop(2500*time.Millisecond, func() {
			h.Request(http.StatusOK, http.MethodPatch, fmt.Sprintf("/edsservice/%s/hosts/127.64.0.%d:9", h.Service, i+1), `{"load_balancing_weight":2}`)
		})
		time.Sleep(30 * time.Millisecond) // Envoy runs for a quarter of the time that it needs to read the update.
		stop(1500*time.Millisecond, func() {})
		h.Eventually("envoy has the change", func(ctx context.Context) error {
			n, err := h.Admin.Updates(ctx, localfleet.Backend)
			if err == nil && n < 2 {
				err = fmt.Errorf("%d updates", n)
			}
			return err
		})
		if n := must.Get(h.Admin.UnansweredPings(t.Context(), "xds_cluster"))(t); n > 0 {
			t.Errorf("in round %d, envoy has closed its connection %d times", i+1, n)
		}
		p.Kill()
	}
}
