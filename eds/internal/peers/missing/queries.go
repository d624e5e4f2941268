package missing

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/eds/internal/readers/status"
	"github.com/rollcall-fleet/rollcall/eds/internal/roster"
	"github.com/rollcall-fleet/rollcall/eds/internal/xds/ledger"
	"github.com/rollcall-fleet/rollcall/internal/util/plural"
)

// maxListed limits the entries that Gaps.Phrases lists individually.
const maxListed = 10

// Gap is a cut-off Envoy, or an unreachable EDS server with Envoys, that keeps a wait from succeeding.
type Gap struct {
	Text    string         // A phrase such as "Envoy edge-2 at 10.0.0.7 is cut off".
	Dismiss client.Subject // The finding whose dismissal ends the gap.
}

// Gaps describes the clients that may lack a change although every connected client has acknowledged it.
type Gaps struct {
	Blocking []Gap // Sorted by text.
	// Whether any client is missing, including those that are too old, dismissed, or of a kind that does not block.
	Any bool
}

// Phrases describes the blocking gaps, optionally with the command that dismisses each.
func (g Gaps) Phrases(withCommand bool) (phrases []string) {
	for _, gap := range g.Blocking[:min(len(g.Blocking), maxListed)] {
		if withCommand {
			gap.Text += " (to stop waiting for it: " + status.DismissCommand(gap.Dismiss) + ")"
		}
		phrases = append(phrases, gap.Text)
	}
	if more := len(g.Blocking) - maxListed; more > 0 {
		phrases = append(phrases, fmt.Sprintf("%d more are cut off or unreachable", more))
	}
	return phrases
}

// Warning returns the text for an application that is being stopped in spite of the gaps, or "" if there are none.
func (g Gaps) Warning() string {
	if len(g.Blocking) == 0 {
		return ""
	}
	return "requests may still arrive: " + strings.Join(g.Phrases(false), "; ")
}

// Gaps returns the missing clients of a service. An empty name selects the clients that subscribe to routes.
func (t *Tracker) Gaps(service string) (gaps Gaps) {
	now, dismissed, servers := time.Now(), t.opts.Dismissed(), t.opts.Roster.Servers()
	add := func(kind status.Kind, name string, blocks bool, text string) {
		gaps.Any = true
		if blocks {
			gaps.Blocking = append(gaps.Blocking, Gap{text, client.Subject{Kind: string(kind), Name: name}})
		}
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, c := range t.cutOff {
		if (service == "" && c.Routes) || (service != "" && c.Uses(service)) {
			isDismissed := dismissed.Covers(string(status.KindClientCutOff), "", c.Name(), c.Since)
			add(status.KindClientCutOff, c.Name(), status.IsCutOffProblem(c.Vanished, now) && !isDismissed,
				c.Describe()+" is cut off")
		}
	}
	for _, listed := range servers {
		s := t.servers[listed.ID]
		// An active server reports its own clients' acknowledgements, and the others have sent them elsewhere.
		isUnreachable := listed.State == roster.Lost || listed.State == roster.Dismissed
		if s == nil || !isUnreachable || s.missingEnvoys() == 0 {
			continue
		}
		add(status.KindServerUnreachable, s.address.String(),
			listed.State == roster.Lost && now.Sub(s.lastContact) < status.MissingProblemPeriod,
			fmt.Sprintf("EDS server %s is unreachable, and %s not connected to another server",
				s.address, plural.Phrase(s.missingEnvoys(), "Envoy that used it has", "Envoys that used it have")))
	}
	slices.SortFunc(gaps.Blocking, func(a, b Gap) int { return strings.Compare(a.Text, b.Text) })
	return gaps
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
func (t *Tracker) Flags() (list []status.ServerFlags) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, s := range t.servers {
		if s.flags != nil && time.Since(s.lastContact) < 3*idleInterval {
			list = append(list, status.ServerFlags{Address: s.address.String(), Started: s.started, Values: s.flags})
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
