// Package await waits until the xDS clients of all EDS servers have acknowledged a change. The HTTP API uses it for
// writes with wait=acked.
//
// Each server answers for its own clients (see Local), Pool long-polls the other servers over the gossip transport, and
// package barrier combines the answers.
//
// A wait is for a state of specific endpoints rather than for a version, because the next unrelated change would
// replace the version.
package await

import (
	"cmp"
	"encoding/json"
	"fmt"
	"math"
	"net/netip"
	"slices"
	"time"

	"github.com/google/uuid"

	"github.com/rollcall-fleet/rollcall/eds/internal/barrier"
	"github.com/rollcall-fleet/rollcall/eds/internal/loadstats"
	"github.com/rollcall-fleet/rollcall/eds/internal/override"
	"github.com/rollcall-fleet/rollcall/eds/internal/replica"
	"github.com/rollcall-fleet/rollcall/eds/internal/xds/ledger"
	"github.com/rollcall-fleet/rollcall/fleet"
)

const (
	// maxAddresses limits the addresses in a Question. It allows for a list of endpoints set by an operator, the list
	// that it replaces, and the members that these lists hide or reveal.
	maxAddresses = 4 * override.MaxEndpoints

	maxHold       = time.Second // The longest time that a server waits for its clients before it answers.
	maxBehind     = 20          // The most node IDs that an Answer lists.
	maxAnswerSize = 16 << 10    // In bytes.
)

// slowPollerReason explains why a REST client is behind. It learns of a change in one poll, and acknowledges it in the next.
const slowPollerReason = "an Envoy that polls over REST needs up to two polls to acknowledge a change: " +
	"shorten its refresh_delay, or wait longer"

// Question asks an EDS server whether all its clients have acknowledged a given state of one service's endpoints, or
// the current state of a route.
type Question struct {
	Service string `json:"service"`
	// HOST[/PREFIX]. If it is set, Service, Served, NotServed and Process are empty.
	Route string `json:"route,omitempty"`
	// Addresses that must be served, with the weights and tags from the overrides.
	Served    []netip.AddrPort `json:"in,omitempty"`
	NotServed []netip.AddrPort `json:"out,omitempty"` // Addresses that must not be served.
	// If set, other processes at the same addresses are ignored.
	Process uuid.UUID `json:"process,omitzero"`
	// Whether the service's current cluster must be acknowledged too.
	Cluster bool `json:"cluster,omitempty"`
	// Whether the requests in flight to NotServed must have finished too.
	Idle bool `json:"idle,omitempty"`

	// Overrides maps override IDs to stamps (version timestamps). A server must have received these versions, or later
	// ones, before it can answer yes.
	Overrides map[string]replica.Stamp `json:"overrides,omitempty"`

	Hold int64 `json:"hold_ms"` // How long the server may wait for its clients, in milliseconds.
}

// Answer is an EDS server's response to a Question.
type Answer struct {
	Acked        bool     `json:"acked"`
	AckedClients int      `json:"by,omitempty"`     // The number of clients that have acknowledged.
	Behind       []string `json:"behind,omitempty"` // Node IDs of some clients that have not.
	Reason       string   `json:"reason,omitempty"` // Any other reason why Acked is false.
	IsFinal      bool     `json:"final,omitempty"`  // Waiting will not help, and Reason says what will.

	// For a Question with Idle: whether requests may still be in flight, and how many of them load reports show.
	Busy     bool `json:"busy,omitempty"`
	InFlight int  `json:"in_flight,omitempty"`
}

func (a Answer) forBarrier() barrier.Answer {
	return barrier.Answer{
		Done: a.Acked, Acked: a.AckedClients, Behind: a.Behind, Reason: a.Reason, Busy: a.Busy, InFlight: a.InFlight,
	}
}

// addRequests records the requests in flight to the given endpoints.
func (a *Answer) addRequests(open loadstats.OpenRequests, addrs []netip.AddrPort) {
	for _, addr := range addrs {
		a.Busy = a.Busy || slices.Contains(open.Awaited, addr)
		a.InFlight += int(min(open.Loads.At(addr).Active, math.MaxInt32))
	}
}

// addLagging adds node IDs to Behind, without duplicates and up to maxBehind.
func (a *Answer) addLagging(nodes []string) {
	for _, node := range nodes {
		if node == "" {
			node = "a client without a node id"
		}
		if len(a.Behind) < maxBehind && !slices.Contains(a.Behind, node) {
			a.Behind = append(a.Behind, node)
		}
	}
}

// add merges the ACK status of a cluster or a route into a.
func (a *Answer) add(st ledger.AckStatus) {
	a.Acked, a.AckedClients = a.Acked && st.Acked(), max(a.AckedClients, st.NumAcked)
	a.addLagging(st.Behind)
	a.Reason = cmp.Or(a.Reason, st.Withheld)
}

// evaluate checks whether the clients have acknowledged the endpoint states in q. If q lists no endpoints, the answer
// is yes.
func (q Question) evaluate(acks ServiceAcks) Answer {
	a := Answer{Acked: true, AckedClients: math.MaxInt}
	check := func(addr netip.AddrPort, wantServed bool, mismatchReason string) {
		st := acks.StatusAt(addr)
		a.AckedClients = min(a.AckedClients, st.NumAcked)
		// A manually listed address matches any process.
		isSameProcess := q.Process == uuid.Nil || st.ID == uuid.Nil || q.Process == st.ID
		served := st.InService && isSameProcess
		// Clients keep a draining endpoint, marked as unhealthy, for a while before it is removed.
		isAboutToBeRemoved := !st.InService && !st.Removed
		switch {
		case served != wantServed || isAboutToBeRemoved:
			a.Acked, a.AckedClients, a.Reason = false, 0, addr.String()+" "+mismatchReason
		case !st.Acked() && st.Withheld != "":
			a.Acked, a.Reason = false, cmp.Or(a.Reason, st.Withheld)
		case !st.Acked():
			a.Acked = false
			a.addLagging(st.Behind)
			if st.IsPollerBehind {
				a.Reason = cmp.Or(a.Reason, slowPollerReason)
			}
		}
	}
	for _, addr := range q.Served {
		check(addr, true, "is not served")
	}
	for _, addr := range q.NotServed {
		check(addr, false, "is still served")
	}
	// With no endpoints to check, every client counts as having acknowledged, and the status of any address has their
	// total. For a question about the cluster, the caller fills in the count instead.
	if len(q.Served)+len(q.NotServed) == 0 {
		a.AckedClients = 0
		if !q.Cluster {
			a.AckedClients = acks.StatusAt(netip.AddrPort{}).Total
		}
	}
	return a
}

// decodeQuestion parses and validates a question from another EDS server.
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
	if n := len(q.Served) + len(q.NotServed); n > maxAddresses {
		return q, fmt.Errorf("the question is about %d addresses: want at most %d", n, maxAddresses)
	}
	return q, nil
}

func (q Question) withHold(hold time.Duration) Question {
	q.Hold = hold.Milliseconds()
	return q
}

// holdDuration returns q.Hold as a duration, limited to maxHold.
func (q Question) holdDuration() time.Duration {
	return min(max(time.Duration(q.Hold), 0)*time.Millisecond, maxHold)
}
