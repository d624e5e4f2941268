package run

import (
	"context"
	"time"

	"github.com/rollcall-fleet/rollcall/internal/sys/systemd"
	"github.com/rollcall-fleet/rollcall/upstream"
)

// DefaultReadyTimeout is the default of Manager.Timeout.
const DefaultReadyTimeout = 20 * time.Second

// Manager reports an endpoint to the service manager.
type Manager struct {
	*systemd.Manager // nil: there is none

	Serving bool          // started means that every Envoy has the endpoint, not that it has joined the pool
	Timeout time.Duration // after which it counts as started in any case; default DefaultReadyTimeout
}

const (
	statusEvery = 2 * time.Second

	// patience is how much more time to stop is asked for during a drain, which has its own end.
	morePatience = 10 * time.Second
)

// begin asks for all the time that a start may take, since the unit may give less. It asks once: a program
// that ends again and again before it serves counts as failed when that time is over.
func (m Manager) begin(startTimeout time.Duration) {
	m.Tell(systemd.Extend(startTimeout + m.Timeout + morePatience))
}

// follow tells how far the registration is, until ctx ends. A healthy program is never stopped
// because an Envoy is slow: it counts as started after the timeout, with what is missing in the
// status.
func (m Manager) follow(ctx context.Context, member registration) {
	if m.Manager == nil {
		return
	}
	started := member.Joined()
	if m.Serving {
		started = member.Ready()
	}
	timeout, tick := time.NewTimer(m.Timeout), time.NewTicker(statusEvery)
	defer timeout.Stop()
	defer tick.Stop()
	for told := ""; ; {
		s := member.Status()
		if now := standing(s); now != told {
			m.Tell(systemd.Status(now))
			told = now
		}
		if len(s.Draining) > 0 {
			m.Tell(systemd.Extend(morePatience))
		}
		select {
		case <-started:
			m.Tell(systemd.Ready, systemd.OnTime)
			started = nil
		case <-timeout.C:
			if started != nil {
				m.Tell(systemd.Ready, systemd.Late)
			}
		case <-tick.C:
		case <-ctx.Done():
			return
		}
	}
}

// standing says in a line how far a registration is.
func standing(s upstream.Status) string {
	switch problem := s.Problem(); {
	case len(s.Draining) > 0:
		return "drains: " + s.Draining[0]
	case problem != "":
		return problem
	case s.Ready:
		return "in service"
	default:
		return "waits for the first Envoy to have the endpoint"
	}
}
