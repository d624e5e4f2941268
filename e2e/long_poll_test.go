package e2e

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

	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

// An Envoy that polls every eighth second, or less often, gets changes at once while its long poll
// waits.
func TestNewsReachesAnEnvoyWhosePollIsHeld(t *testing.T) {
	const delay = 8 * time.Second // a busy machine takes some of them
	t.Parallel()
	h := newHarness(t)
	h.eds()
	one, two := h.upstream(), h.unroutedUpstream()
	h.envoyWithBootstrap(h.waiting(delay, 20*time.Second))
	h.awaitUpstreams(one)
	h.polls(0)
	h.polls(1)                         // started just now, for five seconds
	time.Sleep(200 * time.Millisecond) // The poll must stay unanswered while nothing changes.
	if n := mustFunc(h.Admin.ActiveRequests(testContext(t, waitTimeout), "xds_cluster"))(t); n != 1 {
		t.Fatal("its poll was answered at once")
	}

	began := time.Now()
	h.requestService(http.StatusOK, http.MethodPut, localfleet.HostList(two.Port))
	h.awaitUpstreams(two)
	if took := time.Since(began); took >= delay {
		t.Errorf("envoy got it after %s: when it polled again", took)
	}
}

// waiting writes a bootstrap of an Envoy that polls with this request timeout.
func (h *harness) waiting(refresh, request time.Duration) string {
	h.t.Helper()
	args := []string{"envoy", "bootstrap", "--api", "rest", "--eds", h.Addresses.HTTP, "--service", h.Service,
		"--listen", h.Addresses.Listener, "--admin", h.Addresses.Admin, "--no-retries", "--refresh-delay", refresh.String()}
	out, err := exec.CommandContext(h.t.Context(), binary, args...).Output()
	must(h.t, out, err)
	boot := strings.Replace(string(out), "request_timeout: 5s", fmt.Sprintf("request_timeout: %.0fs", request.Seconds()), 1)
	if boot == string(out) {
		h.t.Fatal("the bootstrap has no request_timeout of 5 s")
	}
	file := filepath.Join(h.Dir, "waiting.yaml")
	if err := os.WriteFile(file, []byte(boot), 0o600); err != nil {
		h.t.Fatal(err)
	}
	return file
}

// polls waits until n polls of Envoy are waiting for an answer.
func (h *harness) polls(want int) {
	h.t.Helper()
	h.eventually(fmt.Sprintf("%d polls are held", want), func(ctx context.Context) error {
		n, err := h.Admin.ActiveRequests(ctx, "xds_cluster")
		if err == nil && n != want {
			err = fmt.Errorf("%d are", n)
		}
		return err
	})
}
