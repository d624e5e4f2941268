// Package peers monitors and queries the other EDS servers in the fleet. It polls each one to learn whether it
// responds, whether it serves the same endpoints (by comparing digests), and how far its clock is off. It also fetches
// what only another server knows, such as the state of that server's Envoys. Package eds runs it, and the HTTP API is
// its main user.
//
// Requests and responses travel over the gossip transport, and are signed if the EDS servers have a key.
// docs/internals/wire.md describes their JSON.
//
// API requests for /servers/{id}/... are proxied in the same way. The server that receives the HTTP request checks the
// caller's role, and the other server trusts it. Without a key for the EDS servers, any member could send such a
// request. For that reason, only a few read-only paths and the release of a guard are proxied, at most 8 at a time, and
// each is limited to 3 MiB and 2 seconds.
package peers

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/google/uuid"
	"golang.org/x/sync/semaphore"

	"github.com/rollcall-fleet/rollcall/eds/internal/readers/status"
	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/joinclient"
)

const (
	every = 5 * time.Second // Time between polls of a server that agrees with this one.
	// Used instead after a failed poll, a digest mismatch or a gross clock offset.
	again = 500 * time.Millisecond
	// An offset this large means that a clock was set wrongly, often only briefly.
	farOff       = time.Hour
	answerWithin = 2 * time.Second
	// Consecutive mismatches before a server disagrees. Changes reach servers at slightly different times.
	mismatches  = 3
	silences    = 2 // Consecutive failed polls before a server is unreachable.
	viewsAtOnce = 8 // Each proxied response can be up to maxResponseSize.
)

// Options holds the dependencies of Peers. All fields are required.
type Options struct {
	Self     uuid.UUID
	Members  func() []*fleet.Member
	Ask      func(ctx context.Context, server *fleet.Member, question []byte) ([]byte, error)
	Snapshot func() *registry.Snapshot
	API, XDS string // This server's addresses as other machines reach them. Empty if they cannot.
}

// Peers tracks the other EDS servers. Its methods are safe for concurrent use, except that only one goroutine may call
// Run.
type Peers struct {
	Options
	digest                    digest
	viewing, showing, leaving *semaphore.Weighted
	acking                    *semaphore.Weighted

	mu    sync.Mutex
	known map[uuid.UUID]*peer

	reporting *semaphore.Weighted // A mutex that can be acquired with a context. It guards reports.
	reports   reports
}

// peer is the state of one other server. Fields that are not guarded by Peers.mu belong to the goroutine that is
// polling the server.
type peer struct {
	status.Server           // Guarded by Peers.mu.
	started       time.Time // When it started, by its own clock.
	asked         bool
	xds           string // Its xDS address. Guarded by Peers.mu.
	settled       bool   // Whether it had discovered the fleet at the last poll. Guarded by Peers.mu.

	due          time.Time
	silent       int    // Consecutive polls without a response.
	wrong        int    // Consecutive polls in which the digests differed.
	theirs, ours string // The digests at the last poll.

	clock, at time.Time // Its clock's reading, and the local time of that reading. Guarded by Peers.mu.
}

// offset returns how far the peer's clock is ahead of now. It uses the monotonic clock, so it stays correct if this
// server's clock has been set since the last poll.
func (o *peer) offset(now time.Time) time.Duration { return o.clock.Add(now.Sub(o.at)).Sub(now) }

// peerState is a server's response to a poll.
type state struct {
	Digest  string `json:"digest"`
	Settled bool   `json:"settled"`
	Now     int64  `json:"now_ms"`        // Unix time in milliseconds.
	API     string `json:"api,omitempty"` // The address of its HTTP API. Empty if other machines cannot reach it.
	XDS     string `json:"xds,omitempty"` // The address of its xDS port, or empty for the same reason.

	Registers bool `json:"registers,omitempty"` // False for releases that predate HTTP registration.
}

// APIs returns the sorted HTTP API addresses of the other servers that are reachable.
func (p *Peers) APIs() []string {
	p.mu.Lock()
	defer p.mu.Unlock()
	var all []string
	for _, o := range p.known {
		if o.Reached && o.API != "" {
			all = append(all, o.API)
		}
	}
	slices.Sort(all)
	return all
}

// Reachable returns the addresses of the other servers that respond and that other machines can connect to, sorted.
func (p *Peers) Reachable() []joinclient.Server {
	p.mu.Lock()
	defer p.mu.Unlock()
	var all []joinclient.Server
	for _, o := range p.known {
		if o.Reached && o.API != "" && o.xds != "" {
			all = append(all, joinclient.Server{HTTP: o.API, XDS: o.xds, Gossip: o.Address})
		}
	}
	slices.SortFunc(all, func(a, b joinclient.Server) int { return cmp.Compare(a.HTTP, b.HTTP) })
	return all
}

// LegacyServers returns the sorted gossip addresses of the other servers that predate HTTP registration.
func (p *Peers) Earlier() []string {
	p.mu.Lock()
	defer p.mu.Unlock()
	var all []string
	for _, o := range p.known {
		if o.Reached && o.Server.IsLegacy {
			all = append(all, o.Address)
		}
	}
	slices.Sort(all)
	return all
}

// decode parses and validates a response. A server that is starting, or runs another version, may send something else.
func (s *state) decode(b []byte) error {
	err := json.Unmarshal(b, s)
	if err == nil && (s.Digest == "" || s.Now <= 0) {
		err = errors.New("the answer does not say how the server is")
	}
	return err
}

// New returns a Peers that knows no servers until Run is called.
func New(opts Options) *Peers {
	return &Peers{
		Options: opts, known: make(map[uuid.UUID]*peer),
		viewing: semaphore.NewWeighted(viewsAtOnce), showing: semaphore.NewWeighted(viewsAtOnce), leaving: semaphore.NewWeighted(goneAtOnce), reporting: semaphore.NewWeighted(1),
		acking: semaphore.NewWeighted(viewsAtOnce),
	}
}

// Run polls the other servers until ctx is done.
func (p *Peers) Run(ctx context.Context) {
	tick := time.NewTicker(again)
	defer tick.Stop()
	for {
		var asking sync.WaitGroup
		for m, o := range p.due(time.Now()) {
			asking.Go(func() { p.look(ctx, m, o) })
		}
		asking.Wait()
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
	}
}

// duePeers returns the servers that are due for a poll, and forgets those that have left. A server that gossip has
// marked dead is not polled, and counts as unreachable until a new server takes over its address.
func (p *Peers) due(now time.Time) map[*fleet.Member]*peer {
	p.mu.Lock()
	defer p.mu.Unlock()
	there, due := make(map[uuid.UUID]bool), make(map[*fleet.Member]*peer)
	for _, m := range p.others() {
		there[m.ID] = true
		o := p.known[m.ID]
		if o == nil {
			o = &peer{Server: status.Server{ID: m.ID, Address: m.Gossip.String()}, started: m.Started}
			p.known[m.ID] = o
		}
		switch {
		case m.Liveness == fleet.Dead:
			o.asked, o.Reached, o.silent = true, false, silences
		case !now.Before(o.due):
			due[m] = o
		}
	}
	for id := range p.known {
		if !there[id] {
			delete(p.known, id)
		}
	}
	return due
}

// otherServers returns the other EDS servers that have not left. If several have the same address, it returns only the
// newest, because gossip takes a few seconds to notice that the previous process has exited.
func (p *Peers) others() []*fleet.Member {
	at := make(map[netip.AddrPort]*fleet.Member)
	list := slices.DeleteFunc(slices.Clone(p.Members()), func(m *fleet.Member) bool {
		return m.Role != fleet.RoleEDS || m.Quarantine != "" || m.Liveness == fleet.Left
	})
	for _, m := range list {
		was := at[m.Gossip]
		if was == nil || m.Started.After(was.Started) || m.Started.Equal(was.Started) && was.Liveness == fleet.Dead {
			at[m.Gossip] = m
		}
	}
	return slices.DeleteFunc(list, func(m *fleet.Member) bool { return m.ID == p.Self || at[m.Gossip] != m })
}

// Alive returns the other EDS servers that gossip considers alive.
func (p *Peers) Alive() []*fleet.Member {
	return slices.DeleteFunc(p.others(), func(m *fleet.Member) bool { return m.Liveness != fleet.Alive })
}

// poll requests one server's state, records the result and schedules the next poll.
func (p *Peers) look(ctx context.Context, m *fleet.Member, o *peer) {
	ctx, cancel := context.WithTimeout(ctx, answerWithin)
	defer cancel()
	sent := time.Now()
	b, err := p.Ask(ctx, m, encode(question{Peer: "state"}))
	received := time.Now()
	var s state
	if err == nil {
		err = s.decode(b)
	}
	if err != nil {
		o.silent++
	} else {
		o.silent = 0
		snap := p.Snapshot()
		o.compare(s, p.digest.of(snap), snap.Settled)
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	switch {
	case err == nil:
		o.asked, o.Reached, o.Agrees, o.settled = true, true, o.wrong < mismatches, s.Settled
		o.API, o.xds, o.IsLegacy = s.API, s.XDS, !s.Registers
		o.clock, o.at = time.UnixMilli(s.Now), sent.Add(received.Sub(sent)/2)
		o.Offset = least(o.offset(o.at), received.Sub(sent)/2)
	case o.silent >= silences:
		o.asked, o.Reached = true, false
	}
	if o.due = received.Add(every); o.silent > 0 || o.theirs != o.ours || o.Offset.Abs() > farOff {
		o.due = received.Add(again)
	}
}

// minClockOffset returns the smallest offset that is consistent with a measurement and its uncertainty. The delay can
// be asymmetric, for example when a server has just started.
func least(offset, doubt time.Duration) time.Duration {
	if offset < 0 {
		return min(offset+doubt, 0)
	}
	return max(offset-doubt, 0)
}

// compareDigests counts consecutive digest mismatches. While the fleet is changing, either server may be ahead of the
// other, so a mismatch counts only if neither digest has changed since the last poll.
func (o *peer) compare(s state, ours string, settled bool) {
	switch stays := s.Digest == o.theirs && ours == o.ours; {
	case s.Digest == ours, !s.Settled, !settled:
		o.wrong = 0
	case stays:
		o.wrong++
	}
	o.theirs, o.ours = s.Digest, ours
}

// Servers returns the state of each server that has been polled, sorted by ID.
func (p *Peers) Servers() []status.Server {
	p.mu.Lock()
	defer p.mu.Unlock()
	var list []status.Server
	for _, o := range p.known {
		if o.asked {
			list = append(list, o.Server)
		}
	}
	slices.SortFunc(list, func(a, b status.Server) int { return slices.Compare(a.ID[:], b.ID[:]) })
	return list
}

// ClocksAgree reports whether at least one other server is reachable, and all reachable servers' clocks are within the
// given offset of this server's.
func (p *Peers) SameTime(within time.Duration) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	now, answers := time.Now(), false
	for _, o := range p.known {
		if !o.Reached {
			continue
		}
		if answers = true; o.offset(now).Abs() > within {
			return false
		}
	}
	return answers
}

// AnySettled reports whether another reachable server has finished discovering the fleet.
func (p *Peers) Settled() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, o := range p.known {
		if o.Reached && o.settled {
			return true
		}
	}
	return false
}

// AnyStartedBefore reports whether another reachable server started before t, by its own clock.
func (p *Peers) RanBefore(t time.Time) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, o := range p.known {
		if o.Reached && o.started.Before(t) {
			return true
		}
	}
	return false
}

// AllReached reports whether every other server that has not left is reachable. A server that has not been polled yet
// counts as unreachable.
func (p *Peers) AllReached() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, m := range p.others() {
		if o := p.known[m.ID]; o == nil || !o.Reached {
			return false
		}
	}
	return true
}
