package missing

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/eds/internal/barrier"
	"github.com/rollcall-fleet/rollcall/eds/internal/finding"
	"github.com/rollcall-fleet/rollcall/eds/internal/reports/observed"
	"github.com/rollcall-fleet/rollcall/eds/internal/roster"
	"github.com/rollcall-fleet/rollcall/eds/internal/xds/ledger"
	"github.com/rollcall-fleet/rollcall/internal/util/plural"
)

// Gaps returns the missing clients of a service. An empty name selects the clients that subscribe to routes.
func (t *Tracker) Gaps(service string) (gaps barrier.Gaps) {
	now, dismissed, servers := time.Now(), t.opts.Dismissed(), t.opts.Roster.Servers()
	add := func(gap barrier.Gap, blocks bool) {
		gaps.Any = true
		if blocks {
			gaps.Blocking = append(gaps.Blocking, gap)
		}
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, c := range t.cutOff {
		isAffected := c.Routes
		if service != "" {
			isAffected = c.Uses(service)
		}
		if isAffected {
			isDismissed := dismissed.Covers(string(finding.KindClientCutOff), "", c.Name(), c.Since)
			add(barrier.Gap{
				Text:    c.Describe() + " is cut off",
				Dismiss: client.Subject{Kind: string(finding.KindClientCutOff), Name: c.Name()},
			}, observed.IsCutOffProblem(c.Vanished, now) && !isDismissed)
		}
	}
	for _, listed := range servers {
		s := t.servers[listed.ID]
		// An active server reports its own clients' acknowledgements, and the others have sent them elsewhere.
		isUnreachable := listed.State == roster.Lost || listed.State == roster.Dismissed
		if !isUnreachable {
			continue
		}
		// A server that has never listed its clients may have some. The barrier treats it as a silent server.
		if s == nil || s.takenAt.IsZero() {
			gaps.Any = true
			continue
		}
		if s.missingEnvoys() == 0 {
			continue
		}
		add(barrier.Gap{
			Text:    fmt.Sprintf("EDS server %s is unreachable, and %s", s.address, s.describeMissing()),
			Dismiss: client.Subject{Kind: string(finding.KindServerUnreachable), Name: s.address.String()},
			Server:  listed.ID,
		}, listed.State == roster.Lost && now.Sub(s.lastContact) < observed.MissingProblemPeriod)
	}
	return gaps
}

func (s *server) describeMissing() string {
	if s.isPartlyMoved() {
		return fmt.Sprintf("its Envoys have moved only %d of %d subscriptions to another server",
			s.moved.Subscriptions, s.census.Subscriptions)
	}
	return plural.Phrase(s.missingEnvoys(), "Envoy that used it has", "Envoys that used it have") +
		" not connected to another server"
}

// CutOff returns the clients that have timed out and are not connected to any server, oldest first.
func (t *Tracker) CutOff() (list []ledger.Vanished) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, c := range t.cutOff {
		if c.confirmed {
			list = append(list, c.Vanished)
		}
	}
	slices.SortFunc(list, func(a, b ledger.Vanished) int {
		if byTime := a.Since.Compare(b.Since); byTime != 0 {
			return byTime
		}
		return strings.Compare(a.Name(), b.Name())
	})
	return list
}

// Flags returns the flags of the other servers that respond and that report them.
func (t *Tracker) Flags() (list []observed.ServerFlags) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, s := range t.servers {
		if s.flags != nil && time.Since(s.lastContact) < 3*idleInterval {
			list = append(list, observed.ServerFlags{Address: s.address.String(), Started: s.started, Values: s.flags})
		}
	}
	return list
}

// ClientsElsewhere returns the number of clients of the other servers that respond.
func (t *Tracker) ClientsElsewhere() (n int) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, s := range t.servers {
		if s.answered {
			n += s.census.Total()
		}
	}
	return n
}
