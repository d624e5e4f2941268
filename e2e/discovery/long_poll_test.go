package discovery

import (
	"context"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

// An Envoy that polls every eighth second, or less often, gets changes at once while its long poll
// waits.
func TestChangeReachesALongPollingEnvoyAtOnce(t *testing.T) {
	harness.Parallel(t)
	const delay = 8 * time.Second // a busy machine takes some of them
	h := harness.New(t)
	h.AddEDS()
	one, two := h.AddUpstream(), h.AddUnroutedUpstream()
	h.AddEnvoyWithBootstrap(writePollingBootstrap(h, delay, 20*time.Second))
	h.AwaitUpstreams(one)
	awaitHeldPolls(h, 0)
	awaitHeldPolls(h, 1)               // started just now, for five seconds
	time.Sleep(200 * time.Millisecond) // The poll must stay unanswered while nothing changes.
	if n := must.Get(h.Admin.ActiveRequests(harness.Context(t), "xds_cluster"))(t); n != 1 {
		t.Fatal("its poll was answered at once")
	}

	began := time.Now()
	h.RequestService(http.StatusOK, http.MethodPut, localfleet.HostList(two.Port))
	h.AwaitUpstreams(two)
	if took := time.Since(began); took >= delay {
		t.Errorf("envoy got it after %s: when it polled again", took)
	}
}

// writePollingBootstrap writes a bootstrap of an Envoy that polls with this request timeout.
func writePollingBootstrap(h *harness.Fleet, refresh, request time.Duration) string {
	h.T.Helper()
	args := []string{"envoy", "bootstrap", "--api", "rest", "--eds", h.Addresses.HTTP, "--service", h.Service,
		"--listen", h.Addresses.Listener, "--admin", h.Addresses.Admin, "--no-retries", "--refresh-delay", refresh.String()}
	out, err := exec.CommandContext(h.T.Context(), harness.Binary, args...).Output()
	must.NoError(h.T, err)
	boot := strings.Replace(string(out), "request_timeout: 5s", fmt.Sprintf("request_timeout: %.0fs", request.Seconds()), 1)
	if boot == string(out) {
		h.T.Fatal("the bootstrap has no request_timeout of 5 s")
	}
	file := filepath.Join(h.Dir, "waiting.yaml")
	if err := os.WriteFile(file, []byte(boot), 0o600); err != nil {
		h.T.Fatal(err)
	}
	return file
}

// awaitHeldPolls waits until n polls of Envoy are waiting for an answer.
func awaitHeldPolls(h *harness.Fleet, want int) {
	h.T.Helper()
	h.Eventually(fmt.Sprintf("%d polls are held", want), func(ctx context.Context) error {
		n, err := h.Admin.ActiveRequests(ctx, "xds_cluster")
		if err == nil && n != want {
			err = fmt.Errorf("%d are", n)
		}
		return err
	})
}
