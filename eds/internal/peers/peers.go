// Package peers knows how the other EDS servers of the pool are: whether they answer, make the same
// assignments and have the same time. Through it one server shows what only another one knows, such
// as that one's Envoys. Questions and answers travel over gossip, signed where EDS servers have a
// key; docs/internals/wire.md has their JSON.
//
// For /servers/{id}/… the role is checked where the request arrives, and the other server believes the one that asks. Without
// keys of the EDS servers any member can ask. So only some paths that read and the release of a guard are answered in this way:
// 8 at a time, of 3 MiB and 2 s at most.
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
	every        = 5 * time.Second        // between two questions to a server that agrees
	again        = 500 * time.Millisecond // after an answer that did not match, or whose clock is far off
	farOff       = time.Hour              // between clocks: one was set wrong, often for seconds only
	answerWithin = 2 * time.Second
	mismatches   = 3 // in a row: servers receive the same change at slightly different times
	silences     = 2 // in a row, before a server counts as silent
	viewsAtOnce  = 8 // answers of another server's API, each of up to maxView
)

// Options are the parts of Peers; all are required.
type Options struct {
	Self     uuid.UUID
	Members  func() []*fleet.Member
	Ask      func(ctx context.Context, server *fleet.Member, question []byte) ([]byte, error)
	Snapshot func() *registry.Snapshot
	API, XDS string // where other machines reach this server's ports; "" where they cannot
}

// Peers follows the other EDS servers. Its methods may be called from any goroutine, but for Run.
type Peers struct {
	Options
	digest                    digest
	viewing, showing, leaving *semaphore.Weighted
	acking                    *semaphore.Weighted

	mu    sync.Mutex
	known map[uuid.UUID]*peer

	reporting *semaphore.Weighted // of one; guards reports
	reports   reports
}

// peer is what is known of one server. The goroutine that asks it owns it meanwhile, but for its
// Server.
type peer struct {
	status.Server           // guarded by Peers.mu
	started       time.Time // by its own clock
	asked         bool
	xds           string // see state; guarded by Peers.mu, too
	settled       bool   // as its last answer said; guarded by Peers.mu, too

	due          time.Time
	silent       int    // questions in a row without an answer
	wrong        int    // answers in a row that did not match
	theirs, ours string // digests of the last look

	clock, at time.Time // what its clock showed, and when by this server's; guarded by Peers.mu
}

// offset returns how far its clock is ahead at now, whether or not this server's was set since the last look.
func (o *peer) offset(now time.Time) time.Duration { return o.clock.Add(now.Sub(o.at)).Sub(now) }

// state is what a server says of itself.
type state struct {
	Digest  string `json:"digest"`
	Settled bool   `json:"settled"`
	Now     int64  `json:"now_ms"`        // Unix time in milliseconds
	API     string `json:"api,omitempty"` // where programs reach its API; "" where they cannot
	XDS     string `json:"xds,omitempty"` // and its port for discovery

	Registers bool `json:"registers,omitempty"` // it knows programs that register by a request; those of earlier releases do not
}

// APIs returns where programs reach the APIs of the other servers, sorted.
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

// Reachable returns the other servers that answer, as other machines reach them, sorted.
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

// Earlier returns where the other servers gossip that know nothing of registrations, sorted.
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

// decode reads an answer. A server that starts, or is of another version, may answer something else.
func (s *state) decode(b []byte) error {
	err := json.Unmarshal(b, s)
	if err == nil && (s.Digest == "" || s.Now <= 0) {
		err = errors.New("the answer does not say how the server is")
	}
	return err
}

// New returns Peers that know of no server until Run.
func New(opts Options) *Peers {
	return &Peers{
		Options: opts, known: make(map[uuid.UUID]*peer),
		viewing: semaphore.NewWeighted(viewsAtOnce), showing: semaphore.NewWeighted(viewsAtOnce), leaving: semaphore.NewWeighted(goneAtOnce), reporting: semaphore.NewWeighted(1),
		acking: semaphore.NewWeighted(viewsAtOnce),
	}
}

// Run asks the other servers until ctx ends.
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

// due returns the servers to ask now, and forgets those that have left. One that gossip calls dead
// does not answer, until another one is at its address.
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

// others returns the other EDS servers that should answer: those that have not left. Of several at one address the latest
// counts: it takes gossip seconds to notice that the one before has ended.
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

// Alive returns the other EDS servers that gossip calls alive.
func (p *Peers) Alive() []*fleet.Member {
	return slices.DeleteFunc(p.others(), func(m *fleet.Member) bool { return m.Liveness != fleet.Alive })
}

// look asks one server how it is.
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

// least returns how far a clock is off at least: a server that has just started may take long for the question or for the answer.
func least(offset, doubt time.Duration) time.Duration {
	if offset < 0 {
		return min(offset+doubt, 0)
	}
	return max(offset-doubt, 0)
}

// compare counts answers that do not match. While the fleet changes, each server may be ahead of the
// other: only what both have had since the last look counts.
func (o *peer) compare(s state, ours string, settled bool) {
	switch stays := s.Digest == o.theirs && ours == o.ours; {
	case s.Digest == ours, !s.Settled, !settled:
		o.wrong = 0
	case stays:
		o.wrong++
	}
	o.theirs, o.ours = s.Digest, ours
}

// Servers returns the other servers that were asked, by id.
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

// SameTime reports whether any other server answers, and the clocks of all that do are this close to this server's.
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

// Settled reports whether another server answers, and knows the fleet.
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

// RanBefore reports whether another server answers that runs since before t, by its own clock.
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

// AllReached reports whether every other server answers, but for those that have left. One that was not
// asked yet does not.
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
