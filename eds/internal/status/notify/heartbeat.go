package notify

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"strings"
	"sync/atomic"
	"time"
)

const heartbeatInterval = time.Minute

// unknownCheckReply is what healthchecks.io answers, with the status 200, for a check that does not exist.
const unknownCheckReply = "OK (not found)"

// heartbeat tells a dead man's switch that this server would report a problem. Every server sends its own, so a URL that
// several servers share means that at least one of them is alive. Only one goroutine may call beat.
type heartbeat struct {
	logger    *slog.Logger
	client    *http.Client           // Trusts the system's CAs.
	lastError atomic.Pointer[string] // Nil unless the last attempt failed.

	// The last request. A new URL is tried at once, so that the operator sees whether it works.
	url    string
	sentAt time.Time
}

// beat sends a heartbeat if one is due.
func (h *heartbeat) beat(ctx context.Context, c *config, now time.Time) {
	if c.HeartbeatFile == "" {
		h.url = ""
		h.lastError.Store(nil)
		return
	}
	target, err := c.readHeartbeatURL()
	if err != nil {
		h.url = ""
		h.recordResult(fmt.Errorf("heartbeat_file: %w", err))
		return
	}
	if target == h.url && now.Sub(h.sentAt) < heartbeatInterval {
		return
	}
	h.url, h.sentAt = target, now
	err = h.send(ctx, c, now)
	if ctx.Err() == nil {
		h.recordResult(err)
	}
}

// send uses GET, because Uptime Kuma 1 rejects POST. The monitor is usually run by someone other than the receiver of
// the alerts, so it does not get the Authorization header, and ca_file adds to the system's CAs instead of replacing them.
func (h *heartbeat) send(ctx context.Context, c *config, now time.Time) error {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, h.url, nil)
	if err != nil {
		return errors.New("its URL cannot be used")
	}
	body, err := doRequest(h.client, req, now)
	_, isUntrusted := errors.AsType[*tls.CertificateVerificationError](err)
	if isUntrusted && c.CAFile != "" {
		body, err = doRequest(c.client, req, now)
	}
	if strings.TrimSpace(body) == unknownCheckReply {
		err = fmt.Errorf("the monitor answered %q, so it will never alert you: store the URL of an existing check in "+
			"heartbeat_file", unknownCheckReply)
	}
	if err != nil {
		return fmt.Errorf("%s: %w", hostOf(h.url), err)
	}
	return nil
}

// recordResult stores the outcome of an attempt, and logs it if it differs from the previous one.
func (h *heartbeat) recordResult(err error) {
	if err == nil {
		if h.lastError.Swap(nil) != nil {
			h.logger.Info("sending the heartbeat has recovered")
		}
		return
	}
	text := err.Error()
	if was := h.lastError.Swap(&text); was == nil || *was != text {
		h.logger.Warn("the heartbeat cannot be sent; trying again: check heartbeat_file and the monitor", "err", err)
	}
}

// HeartbeatFailure returns the error of the last heartbeat, or "" if there was none. It may be called on a nil Notifier.
func (n *Notifier) HeartbeatFailure() string {
	if n == nil {
		return ""
	}
	if text := n.heartbeat.lastError.Load(); text != nil {
		return *text
	}
	return ""
}
