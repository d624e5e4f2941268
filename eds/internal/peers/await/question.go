// Package await waits until the clients of all EDS servers have acknowledged a change. Each
// server answers for its own clients; over gossip they ask each other. What is waited for is
// a state of some endpoints, not a version, which the next change would replace.
package await

import (
	"encoding/json"
	"fmt"
	"math"
	"net/netip"
	"slices"
	"time"

	"github.com/google/uuid"

	"github.com/rollcall-fleet/rollcall/eds/internal/override"
	"github.com/rollcall-fleet/rollcall/eds/internal/replica"
	"github.com/rollcall-fleet/rollcall/eds/internal/xds/ledger"
	"github.com/rollcall-fleet/rollcall/fleet"
)

const (
	// maxPlaces bounds the addresses in a question: those of a manual list, of the one that it
	// replaces, and of the members that are hidden or shown by them.
	maxPlaces = 4 * override.MaxEndpoints

	maxHold   = time.Second // that an answer waits for clients
	maxBehind = 20          // names in an answer
	maxAnswer = 16 << 10    // bytes
)

// Question asks whether every client of an EDS server has acknowledged a state of endpoints
// of one service, or a route as it is now. docs/internals/wire.md has its JSON.
type Question struct {
	Service string           `json:"service"`
	Route   string           `json:"route,omitempty"`   // HOST[/PREFIX]; Service and the next three are empty then
	In      []netip.AddrPort `json:"in,omitempty"`      // served, with what the overrides say of weight and tags
	Out     []netip.AddrPort `json:"out,omitempty"`     // not served
	Process uuid.UUID        `json:"process,omitzero"`  // set: whether another process is served there does not matter
	Cluster bool             `json:"cluster,omitempty"` // and the service's cluster, as it is now

	// Overrides are stamps by the override's id: a server that has not received these, or later
	// ones, cannot say yes.
	Overrides map[string]replica.Stamp `json:"overrides,omitempty"`

	Hold int64 `json:"hold_ms"` // how long the answer may wait for the clients, in milliseconds
}

// Answer is what an EDS server says of its clients.
type Answer struct {
	Acked  bool     `json:"acked"`
	By     int      `json:"by,omitempty"`     // clients that have acknowledged it
	Behind []string `json:"behind,omitempty"` // node ids of some clients that are behind
	Reason string   `json:"reason,omitempty"` // what else is in the way
}

// behind adds clients, each once.
func (a *Answer) behind(nodes []string) {
	for _, node := range nodes {
		if node == "" {
			node = "a client without a node id"
		}
		if len(a.Behind) < maxBehind && !slices.Contains(a.Behind, node) {
			a.Behind = append(a.Behind, node)
		}
	}
}

// add takes in how far clients are with a cluster or a route.
func (a *Answer) add(st ledger.AckStatus) {
	a.Acked, a.By = a.Acked && st.Acked(), max(a.By, st.Have)
	a.behind(st.Behind)
}

// judge says how far the clients are with the endpoints that q asks for. Where it names none, all clients
// of the service have what they are to have.
func (q Question) judge(standings Standings) Answer {
	a := Answer{Acked: true, By: math.MaxInt}
	look := func(addr netip.AddrPort, wanted bool, otherwise string) {
		st := standings.At(addr)
		a.By = min(a.By, st.Have)
		served := st.In && (q.Process == uuid.Nil || st.ID == uuid.Nil || q.Process == st.ID) // a listed address is that of any process
		switch {
		case served != wanted || !st.In && !st.Out: // neither: it is about to leave
			a.Acked, a.By, a.Reason = false, 0, addr.String()+" "+otherwise
		case !st.Acked():
			a.Acked = false
			a.behind(st.Behind)
		}
	}
	for _, addr := range q.In {
		look(addr, true, "is not served")
	}
	for _, addr := range q.Out {
		look(addr, false, "is still served")
	}
	if len(q.In)+len(q.Out) == 0 {
		if a.By = 0; !q.Cluster {
			a.By = standings.At(netip.AddrPort{}).Of
		}
	}
	return a
}

// decodeQuestion reads what another EDS server asks.
func decodeQuestion(b []byte) (Question, error) {
	var q Question
	if err := json.Unmarshal(b, &q); err != nil {
		return q, fmt.Errorf("it cannot read the question: %w", err)
	}
	if q.Route != "" {
		if _, err := fleet.ParseRoute(q.Route); err != nil {
			return q, err
		}
	}
	if n := len(q.In) + len(q.Out); n > maxPlaces {
		return q, fmt.Errorf("the question is about %d addresses: want at most %d", n, maxPlaces)
	}
	return q, nil
}

// hold is how long the answer may wait.
func (q Question) hold() time.Duration {
	return min(max(time.Duration(q.Hold), 0)*time.Millisecond, maxHold)
}
