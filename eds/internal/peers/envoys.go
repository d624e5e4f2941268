package peers

import (
	"cmp"
	"context"
	"encoding/json"
	"net/netip"
	"slices"
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/peerquery"
	"github.com/rollcall-fleet/rollcall/eds/internal/reports/envoyreports"
	"github.com/rollcall-fleet/rollcall/eds/internal/xds/ledger"
)

const envoyQueryType = "envoy"

// envoyQuery asks a server whether an Envoy is, or recently was, its client.
type envoyQuery struct {
	Type string     `json:"peer"`
	Node string     `json:"node"`
	Addr netip.Addr `json:"addr"`
}

// envoyAnswer is the response to an envoyQuery.
type envoyAnswer struct {
	IsClient bool   `json:"is_client"`
	Machine  string `json:"machine,omitempty"` // The name of the Envoy's machine, if the server knows it.
}

// EnvoyFinder finds out whether an Envoy is a client of any EDS server.
type EnvoyFinder struct {
	Peers  *Peers
	Ledger *ledger.Ledger
}

// Find reports whether an Envoy is, or recently was, a client of the fleet, and returns the name of its machine if
// that is known. It asks the other servers only if this one has no such client.
func (f EnvoyFinder) Find(ctx context.Context, node string, addr netip.Addr) (machine string, found bool) {
	query := envoyQuery{Type: envoyQueryType, Node: node, Addr: addr}
	if own := f.findLocally(query); own.IsClient {
		return own.Machine, true
	}
	servers := slices.DeleteFunc(f.Peers.Roster().Running(), f.Peers.isUnreachable)
	for r := range peerquery.All[envoyAnswer](ctx, f.Peers.Ask, servers, clientQueryTimeout, query) {
		found = found || r.Value.IsClient
		machine = cmp.Or(machine, r.Value.Machine)
	}
	return machine, found
}

// Answer handles the query of another server's Find. Its second result is false for any other request.
func (f EnvoyFinder) Answer(_ context.Context, b []byte) ([]byte, bool) {
	var query envoyQuery
	if json.Unmarshal(b, &query) != nil || query.Type != envoyQueryType {
		return nil, false
	}
	return encode(f.findLocally(query)), true
}

func (f EnvoyFinder) findLocally(query envoyQuery) envoyAnswer {
	machine, found := f.Ledger.FindEnvoy(query.Node, query.Addr, time.Now().Add(-envoyreports.RecentClient))
	return envoyAnswer{IsClient: found, Machine: machine}
}
