package status

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/eds/internal/xds/ledger"
	"github.com/rollcall-fleet/rollcall/internal/util/sanitize"
)

// askers are how many clients ask for a service, and how many of them by its name: the others
// have all services that there are.
type askers struct{ all, named int }

func askersOf(envoys []ledger.Envoy) map[string]askers {
	asked := make(map[string]askers)
	for _, e := range envoys {
		for _, s := range e.Services {
			n := asked[s.Name]
			if n.all++; !e.All {
				n.named++
			}
			asked[s.Name] = n
		}
	}
	return asked
}

// clients finds those that refuse an update, and those that do not acknowledge one, the longest first.
func (s *finder) clients(in Input) {
	s.Clients.Connected = len(in.Envoys)
	var behind []late
	for _, e := range in.Envoys {
		switch since := e.BehindSince(); {
		case e.Refusing:
			s.Clients.Refusing++
			s.problem(Refusing, client.Finding{
				Name:    nameOf(e),
				Text:    fmt.Sprintf("%s refuses an update and keeps what it had: %s", nameOf(e), sanitize.Clean(e.NACK.Detail)),
				Command: "rollcall clients",
				Since:   e.NACK.At,
			})
		case !since.IsZero() && in.Now.Sub(since) > behindAfter:
			behind = append(behind, late{nameOf(e), s.causes.beside(e.Peer), since})
		}
	}
	s.Clients.Behind = len(behind)
	slices.SortFunc(behind, func(a, b late) int { return a.since.Compare(b.since) })
	for _, l := range behind {
		s.problem(Behind, client.Finding{
			Name:    l.name,
			Because: l.because,
			Text:    fmt.Sprintf("%s has not acknowledged an update for %s", l.name, round(in.Now.Sub(l.since))),
			Command: "rollcall clients",
			Since:   l.since,
		})
	}
}

// denied finds clients that ask for services of which they may not have the endpoints.
func (s *finder) denied(envoys []ledger.Envoy) {
	for _, e := range envoys {
		names := make(map[string][]string) // by why they are denied
		for _, p := range e.Services {
			if p.Denied != "" {
				names[p.Denied] = append(names[p.Denied], p.Name)
			}
		}
		var said []string
		for _, why := range slices.Sorted(maps.Keys(names)) {
			said = append(said, fmt.Sprintf("no endpoints of %s: %s", sanitize.Clean(strings.Join(sanitize.Few(names[why]), ", ")), why))
		}
		if len(said) > 0 {
			s.problem(Denied, client.Finding{
				Name:    nameOf(e),
				Text:    nameOf(e) + " has " + strings.Join(said, "; "),
				Command: "rollcall clients",
			})
		}
	}
}

// late is an Envoy that has not acknowledged something.
type late struct {
	name, because string
	since         time.Time
}

func nameOf(e ledger.Envoy) string {
	if e.Node == "" {
		return "the Envoy at " + e.Peer
	}
	return "Envoy " + sanitize.Name(e.Node)
}
