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

// subscriberCount counts the clients that subscribe to a service, and how many of them request it by name. The others
// have a wildcard subscription to all services.
type askers struct{ all, named int }

// countSubscribers returns the number of subscribed clients for each service name.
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

// checkClients reports clients that rejected (NACKed) an update, and clients that are slow to acknowledge one, longest
// wait first.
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

// checkDeniedClients reports clients that subscribe to services that they are not allowed to read.
func (s *finder) denied(envoys []ledger.Envoy) {
	for _, e := range envoys {
		names := make(map[string][]string) // Service names by the reason for the denial.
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

// laggingClient is a client that has not acknowledged an update in time.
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
