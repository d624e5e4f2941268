package run

import (
	"context"
	"time"

	"github.com/rollcall-fleet/rollcall/internal/sys/systemd"
	"github.com/rollcall-fleet/rollcall/upstream"
)

// DefaultReadyTimeout is the default of Manager.Timeout.
const DefaultReadyTimeout = 20 * time.Second

// Manager reports an endpoint's state to the service manager (systemd).
type Manager struct {
	*systemd.Manager // Nil if there is no service manager.
	// Whether systemd has started this process. A unit that expects no notifications has no Manager.
	IsInUnit bool

	// If Serving is set, readiness is reported once every Envoy has the endpoint. Otherwise it is reported on joining
	// the gossip pool.
	Serving bool
	Timeout time.Duration // Report readiness after this long regardless. The default is DefaultReadyTimeout.
}

const (
	statusInterval = 2 * time.Second

	// timeoutExtension is the extra time requested from systemd. During a drain it is requested repeatedly, which is
	// safe because the drain has its own timeout. It spans several status intervals, so that it does not run out before
	// the next request.
	timeoutExtension = 5 * statusInterval
)

// extendStartTimeout asks systemd for all the time that a start may take, because the unit's timeout may be shorter. It
// is only called once, so that a program that keeps crashing before it is healthy eventually fails the unit.
func (m Manager) extendStartTimeout(startTimeout time.Duration) {
	m.Notify(systemd.ExtendTimeout(startTimeout + m.Timeout + timeoutExtension))
}

// reportStatus reports the registration's readiness and status until ctx is done. A slow Envoy must never get a healthy
// program stopped, so after the timeout the service is reported as ready anyway, and the status says what is missing.
//
// From then on it also reports whether the EDS servers have accepted the endpoint, until they have. That never delays
// readiness, because a machine must be able to boot while the EDS servers are down.
func (m Manager) reportStatus(ctx context.Context, member registration) {
	if m.Manager == nil {
		return
	}
	started := member.Joined() // Closed when the service is ready. The loop then sets it to nil.
	if m.Serving {
		started = member.Ready()
	}
	timeout := time.NewTimer(m.Timeout)
	defer timeout.Stop()
	var (
		servers    acceptance
		isOverdue  bool
		lastStatus string
		verdict    string // The last notification about acceptance. Empty until readiness has been reported.
	)
	for {
		s := member.Status()
		line := systemd.WithEndpoint(systemd.WithRestartWarning(statusLine(s), s.Needed), s.Service, s.Address)
		if line != lastStatus {
			m.Notify(systemd.Status(line))
			lastStatus = line
		}
		if len(s.Draining) > 0 {
			m.Notify(systemd.ExtendTimeout(timeoutExtension))
		}
		next := verdict
		switch hasStarted := started == nil; {
		case hasStarted && verdict != systemd.Serving:
			next = servers.judge(s, time.Now(), isOverdue)
		case !hasStarted && isOverdue:
			next = systemd.NotServing
		}
		if next != verdict {
			m.Notify(systemd.Ready, next)
			verdict = next
		}
		interval := statusInterval
		if verdict == systemd.Pending {
			interval = acceptanceInterval
		}
		select {
		case <-started:
			started = nil
		case <-timeout.C:
			isOverdue = true
		case <-member.SplitChanged(): // rolling-restart may be about to read the warning.
		case <-time.After(interval):
		case <-ctx.Done():
			return
		}
	}
}

// statusLine summarizes a registration for systemctl status.
func statusLine(s upstream.Status) string {
	switch problem := s.Problem(); {
	case len(s.Draining) > 0:
		return "drains: " + s.Draining[0]
	case problem != "":
		return problem
	case s.Ready:
		return "in service"
	case len(s.Unlinked) == s.EDSServers:
		return "no EDS server has accepted the endpoint: check that TCP and UDP to " + s.Gossip.String() + " are allowed"
	default:
		return "waiting for the first Envoy to have the endpoint"
	}
}
