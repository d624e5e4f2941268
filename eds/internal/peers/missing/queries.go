package missing

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/google/uuid"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/eds/internal/readers/status"
	"github.com/rollcall-fleet/rollcall/eds/internal/xds/ledger"
	"github.com/rollcall-fleet/rollcall/fleet"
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
	now, dismissed, members := time.Now(), t.opts.Dismissed(), t.opts.Members()
	add := func(kind status.Kind, name string, since time.Time, blocks bool, text string) {
		if gaps.Any = true; blocks && !dismissed.Covers(string(kind), "", name, since) {
			gaps.Blocking = append(gaps.Blocking, Gap{text, client.Subject{Kind: string(kind), Name: name}})
		}
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, c := range t.cutOff {
		if service == "" && c.Routes || service != "" && c.Uses(service) {
			add(status.KindClientCutOff, c.Name(), c.Since, status.IsCutOffProblem(c.Vanished, now),
				c.Describe()+" is cut off")
		}
	}
	for id, s := range t.servers {
		// A server that is alive reports its own clients' acknowledgements, and one that has shut down has sent them
		// elsewhere.
		i, listed := fleet.FindMember(members, id)
		if listed && (members[i].Liveness == fleet.Alive || hasShutDown(members[i])) {
			continue
		}
		if n := s.missingEnvoys(); n > 0 {
			add(status.KindServerUnreachable, s.address.String(), s.lastContact,
				now.Sub(s.lastContact) < status.MissingProblemPeriod,
				fmt.Sprintf("EDS server %s is unreachable, and %s not connected to another server",
					s.address, plural.Phrase(n, "Envoy that used it has", "Envoys that used it have")))
		}
	}
	slices.SortFunc(gaps.Blocking, func(a, b Gap) int { return strings.Compare(a.Text, b.Text) })
	return gaps
}

// IsDismissed reports whether an operator has dismissed the current outage of another EDS server.
func (t *Tracker) IsDismissed(id uuid.UUID) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	s := t.servers[id]
	return s != nil && !s.answered &&
		t.opts.Dismissed().Covers(string(status.KindServerUnreachable), "", s.address.String(), s.lastContact)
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

// WithOutages returns servers with the time of the last contact filled in for those that are unreachable. It adds the
// servers that gossip has forgotten but that still block waits, so that an operator can see and dismiss them.
func (t *Tracker) WithOutages(servers []status.Server) []status.Server {
	members := t.opts.Members()
	t.mu.Lock()
	defer t.mu.Unlock()
	for id, s := range t.servers {
		_, listed := fleet.FindMember(members, id)
		switch i := slices.IndexFunc(servers, func(known status.Server) bool { return known.ID == id }); {
		case i >= 0 && !servers[i].Reached:
			servers[i].LastContact = s.lastContact
		case i < 0 && !listed && s.missingEnvoys() > 0 && time.Since(s.lastContact) < status.MissingProblemPeriod:
			servers = append(servers, status.Server{ID: id, Address: s.address.String(), LastContact: s.lastContact})
		}
	}
	return servers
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
