package missing

import (
	"context"
	"net/netip"
	"slices"
	"time"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/eds/internal/xds/ledger"
	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/util/backoff"
	"github.com/rollcall-fleet/rollcall/internal/util/sanitize"
)

// maxListBackoff limits the delay after a server could not send its list of clients. Retries back off exponentially,
// because a list that is too long to send is expensive to build.
const maxListBackoff = 30 * time.Second

// askEarlierRelease fetches the clients of a server that does not support the exchange, and derives a response from
// them. Otherwise every Envoy that moves to such a server during an upgrade would seem to be missing.
func (t *Tracker) askEarlierRelease(ctx context.Context, m *fleet.Member, request message) *message {
	began := time.Now()
	t.mu.Lock()
	s := t.servers[m.ID]
	isDue := s != nil && !began.Before(s.nextList)
	t.mu.Unlock()
	if !isDue {
		return nil
	}
	list, err := t.opts.ListClients(ctx, m)
	t.mu.Lock()
	defer t.mu.Unlock()
	if err != nil {
		s.listBackoff = backoff.Next(s.listBackoff, busyInterval, maxListBackoff)
		s.nextList = began.Add(s.listBackoff)
		return nil
	}
	s.listBackoff = 0
	clients := clientList{list, m.Gossip.Addr()}
	response := &message{Now: began, Census: clients.CensusSince(time.Time{})}
	response.answerFrom(clients, request)
	return response
}

// clientList is the clientHistory of a server, derived from its response to GET /clients. That response does not tell gRPC
// applications from Envoys.
type clientList struct {
	clients []client.Follower
	server  netip.Addr
}

func arrivedAfter(c client.Follower, t time.Time) bool {
	hasPolledSince := ledger.IsREST(c.Transport) && c.Seen.After(t)
	return c.Connected.After(t) || hasPolledSince
}

func (l clientList) CensusSince(since time.Time) ledger.Census {
	envoys, pollers := make(map[string]bool), make(map[ledger.ClientKey]bool)
	for _, c := range l.clients {
		switch {
		case c.Transport == ledger.TransportConsul || !arrivedAfter(c, since):
		case ledger.IsREST(c.Transport):
			pollers[ledger.ClientKey{Node: c.Node, Addr: ledger.AddrOf(c.Peer, l.server)}] = true
		default:
			envoys[c.Peer] = true
		}
	}
	return ledger.Census{Envoys: len(envoys), Pollers: len(pollers)}
}

func (l clientList) HasReturned(v ledger.Vanished) bool {
	node := sanitize.Name(v.Node)
	return slices.ContainsFunc(l.clients, func(c client.Follower) bool {
		hasSameName := c.Node == node && ledger.IsREST(c.Transport) == (v.Kind == ledger.KindPoller)
		return hasSameName && ledger.AddrOf(c.Peer, l.server) == v.Addr && arrivedAfter(c, v.Heard)
	})
}
