package run

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"os/exec"
	"strings"
	"syscall"
	"time"

	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/healthcheck"
)

// detailTTL is how long an announced failure must not have occurred before another one replaces it. Failures that
// alternate therefore cause no announcement, and others at most one in this time.
const detailTTL = 30 * time.Second

// Verdict is what the health checks of an endpoint announce to the EDS servers.
type Verdict struct {
	Health fleet.Health // Empty until a check has passed.
	Detail string       // The fleet.Member.HealthDetail of an unhealthy or hanging endpoint, and otherwise empty.
}

// healthTracker derives an endpoint's Verdict from its check results. The zero value is ready to use.
type healthTracker struct {
	Verdict
	failures     int       // Consecutive failures.
	detailSeenAt time.Time // When a check last failed in the way that Detail describes.
}

// observe records a result and reports whether the verdict changed.
func (t *healthTracker) observe(now time.Time, err error) bool {
	was := t.Verdict
	t.failures++
	switch {
	case err == nil:
		*t = healthTracker{Health: fleet.Healthy}
	case t.failures < unhealthyThreshold || t.Health == "": // Too few failures, or no check has passed yet.
	// A timeout is weaker evidence than a failure, so an unhealthy endpoint stays unhealthy. Otherwise its health would
	// flap when the results alternate between the two.
	case errors.Is(err, errCheckTimeout) && t.Health != fleet.Unhealthy:
		if _, ok := errors.AsType[timeoutError](err); ok || errors.Is(err, healthcheck.ErrHung) {
			t.Detail = "last check: " + failureKind(err) // detailSeenAt stays zero, so any other failure replaces this at once.
		}
		t.Health = fleet.Hanging
	default:
		t.Health = fleet.Unhealthy
		detail := "last check: " + failureKind(err)
		if t.Detail == "" || t.Detail == detail || now.Sub(t.detailSeenAt) >= detailTTL {
			t.Detail, t.detailSeenAt = detail, now
		}
	}
	return t.Verdict != was
}

// failureKind returns the status of a failed check, or the kind of its error. Every member of the pool receives it, so
// it quotes neither the check nor any text from the application.
func failureKind(err error) string {
	var (
		response   statusError
		notServing notServingError
		exit       *exec.ExitError
		timeout    timeoutError
		errno      syscall.Errno
	)
	switch {
	case errors.As(err, &response):
		return strings.TrimSpace(fmt.Sprintf("status %d %s", response.code, http.StatusText(response.code)))
	case errors.As(err, &notServing):
		return "status " + notServing.status
	case errors.As(err, &timeout):
		return timeout.Error()
	case errors.Is(err, healthcheck.ErrHung):
		return healthcheck.ErrHung.Error()
	case errors.Is(err, errCheckTimeout):
		return "no response"
	case errors.As(err, &exit):
		return exit.Error()
	case errors.As(err, &errno):
		return errno.Error()
	case errors.Is(err, errLoopbackOnly):
		return "listens only on loopback"
	case errors.Is(err, io.EOF), errors.Is(err, io.ErrUnexpectedEOF):
		return "connection closed"
	default:
		return "no valid response"
	}
}
