package envoy

import (
	"context"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/rollcall-fleet/rollcall/internal/envoyconfig"
)

const (
	drainPollInterval = 50 * time.Millisecond

	// quietPolls is how many consecutive polls must find Envoy idle. One poll is not enough, because a caller that has
	// just connected may not have sent its request yet.
	quietPolls = 2

	// busyGauges matches the gauges that are above zero while Envoy has work left. They include buffered bytes, because
	// Envoy no longer counts a request as active once its response is buffered, although a slow caller has yet to read
	// it. Envoy cannot tell whether a connection to a TCP listener is in use, so each of them counts until it closes.
	busyGauges = `^http\..*\.downstream_(rq_active|cx_tx_bytes_buffered)$|^http2\.pending_send_bytes$|` +
		`^listener\.` + envoyconfig.TCPStatPrefix + `[0-9]+\.downstream_cx_active$`
)

// drain closes Envoy's listeners and waits for its requests to finish, until o.DrainTimeout has passed or o.SkipDrain
// is closed. It returns at once if Envoy has no admin interface that it can reach, because the caller stops Envoy in
// any case.
func (o RunOptions) drain(ctx context.Context, adminAddrFile string) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), o.DrainTimeout)
	finished := make(chan struct{})
	go func() {
		defer close(finished)
		if admin, ok := readAdminAddress(adminAddrFile); ok {
			drainListeners(ctx, admin)
		}
	}()
	select {
	case <-finished:
	case <-o.SkipDrain:
	}
	cancel()
	<-finished
}

func drainListeners(ctx context.Context, admin string) {
	// Failing the health check makes Envoy close each connection after its next response, so that callers cannot keep it
	// busy with further requests.
	for _, path := range []string{"/healthcheck/fail", "/drain_listeners"} {
		if _, err := callAdmin(ctx, http.MethodPost, admin, path); err != nil {
			return
		}
	}
	tick := time.NewTicker(drainPollInterval)
	defer tick.Stop()
	for quiet := 0; quiet < quietPolls; {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
		stats, err := callAdmin(ctx, http.MethodGet, admin, "/stats?usedonly&type=Gauges&filter="+url.QueryEscape(busyGauges))
		if err != nil {
			return
		}
		quiet++
		if isBusy(stats) {
			quiet = 0
		}
	}
}

// isBusy reports whether any gauge in stats is above zero, other than those that count the poll itself.
func isBusy(stats string) bool {
	for line := range strings.Lines(stats) {
		name, value, _ := strings.Cut(strings.TrimSpace(line), ": ")
		if value != "" && value != "0" && !strings.HasPrefix(name, "http.admin.") {
			return true
		}
	}
	return false
}
