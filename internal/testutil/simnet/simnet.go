// Package simnet is an in-memory network of machines and processes, for tests of a whole fleet under testing/synctest.
// A Process implements hostos.Simulator.
//
// It models what rollcall draws conclusions from. A closed port refuses connections, a killed process closes its
// connections, a machine without power sends nothing, and a rebooted machine resets the connections that it has
// forgotten. TCP retransmits with exponential backoff. It does not model bandwidth, flow control or ARP.
package simnet

import (
	"math/rand/v2"
	"net/netip"
	"sync"
	"time"
)

// The range of a packet's travel time on a healthy network.
const (
	minLatency = 100 * time.Microsecond
	maxLatency = 2 * time.Millisecond
)

// Net connects machines. It is safe for concurrent use.
type Net struct {
	// One lock guards the network and everything on it. Nothing blocks while holding it, because virtual time does not
	// advance while a goroutine waits for a mutex.
	mu       sync.Mutex
	rand     *rand.Rand
	machines map[netip.Addr]*Machine
	blocks   map[link]int // How many active calls of Block cover each link.
}

type link struct{ from, to *Machine }

// New returns a network whose delays and losses are drawn from seed.
func New(seed uint64) *Net {
	return &Net{
		rand:     rand.New(rand.NewPCG(seed, 0)), // #nosec G404 -- Tests need repeatable numbers.
		machines: make(map[netip.Addr]*Machine),
		blocks:   make(map[link]int),
	}
}

// Block drops all packets from the senders to the receivers until unblock is called. It does not affect the opposite
// direction, or a machine's packets to itself.
func (n *Net) Block(senders, receivers []*Machine) (unblock func()) {
	count := func(change int) {
		n.mu.Lock()
		defer n.mu.Unlock()
		for _, from := range senders {
			for _, to := range receivers {
				n.blocks[link{from, to}] += change
			}
		}
	}
	count(1)
	return func() { count(-1) }
}

// delivers decides whether one packet arrives. to is nil for an address that no machine has.
func (n *Net) delivers(from, to *Machine) bool {
	switch {
	case to == nil || to.isOff || from.isOff:
		return false
	case from == to:
		return true
	case n.blocks[link{from, to}] > 0:
		return false
	default:
		return n.rand.Float64() >= max(from.loss, to.loss)
	}
}

// latency draws the travel time of one packet.
func (n *Net) latency(from, to *Machine) time.Duration {
	if from == to || to == nil {
		return minLatency
	}
	return minLatency + time.Duration(n.rand.Int64N(int64(maxLatency+max(from.delay, to.delay))))
}
