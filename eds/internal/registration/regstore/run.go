package regstore

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/google/uuid"
	"go.etcd.io/bbolt"

	"github.com/rollcall-fleet/rollcall/eds/internal/probe"
	"github.com/rollcall-fleet/rollcall/internal/util/latest"
)

const (
	lookEvery = time.Second // for registrations that are late

	// leavesMost is after how long an endpoint that leaves is taken from clients, whatever they have begun there.
	leavesMost = 10 * time.Minute
)

// New returns a Store with the registrations on disk. Each has a full term from now to be renewed.
func New(opts Options) (*Store, error) {
	s := &Store{
		opts: opts, changed: latest.NewSignal(), urgent: latest.NewSignal(), made: latest.NewSignal(), dirty: latest.NewSignal(), awaited: latest.NewSignal(), refusal: latest.NewSignal(),
		all: make(map[netip.AddrPort]*entry), named: make(map[string]*entry), unsaved: newWrite(), held: make(map[probe.Key]int), machines: make(map[netip.Addr]int), sessions: make(map[agent]*session),
	}
	s.clock.Server = opts.Self
	now := time.Now()
	s.looked = now
	err := opts.DB.View(func(tx *bbolt.Tx) error {
		return table.Read(tx, func(_ string, r Registration) error {
			if err := s.put(now, r); err != nil {
				return err
			}
			s.clock.Observe(r.Stamp)
			return nil
		}, func(err error) {
			opts.Logger.Error("ignoring a registration that cannot be read from disk: it is back once its program renews it", "err", err)
			opts.Unreadable(Unreadable)
		})
	})
	if err != nil {
		return nil, fmt.Errorf("read registrations: %w", err)
	}
	clear(s.unsaved.addrs)
	return s, nil
}

// Run notes which registrations are late, and keeps all on disk, until ctx ends.
func (s *Store) Run(ctx context.Context) {
	var writing sync.WaitGroup // a disk that hangs keeps nothing from being late
	defer writing.Wait()
	writing.Go(func() { s.keep(ctx) })
	tick := time.NewTicker(lookEvery)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
			s.look(time.Now())
		}
	}
}

// Servers says which EDS servers gossip reaches: they hear the registrations that have their stamps.
func (s *Store) Servers(alive map[uuid.UUID]bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.alive = alive
}

// look notes what is late, and forgets what has ended long ago.
func (s *Store) look(now time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	expires, late := s.terms().Expires, 0
	paused := max(0, now.Sub(s.looked)-2*lookEvery) // requests may have waited for as long
	s.looked = now
	for addr, e := range s.all {
		e.heard = e.heard.Add(paused)
		elsewhere := e.Stamp.Server != s.opts.Self && s.alive[e.Stamp.Server] // which would say so
		switch {
		case e.State == Leaving && now.Sub(e.Since) > leavesMost && !elsewhere: // nobody has waited for its clients
			s.become(now, e, Left)
		case e.State.ended():
			if ago := now.Sub(e.Since); ago > keepEnded {
				s.forget(addr)
			} else if ago >= s.opts.Forget {
				s.list(e, false)
			}
		case e.State != Renewed:
		case elsewhere:
			if e.heard = now; e.Life != Unlimited && now.Sub(e.refused) > e.life(expires) {
				e.refused = time.Time{} // its program has come there since
			}
		case s.held[probe.Key{ID: e.ID, Addr: addr}] > 0:
			if e.Stamp.Server != s.opts.Self { // which heard another process of the program, and is gone
				s.change(now, e.Registration)
			}
		case e.Life == Unlimited || now.Sub(e.heard) <= e.life(expires):
		case e.refusedSince(): // another program may have the port by now
			s.become(now, e, Refused)
		default:
			s.become(now, e, Late)
			late++
		}
	}
	if late > 0 {
		s.opts.Logger.Warn("programs have not renewed their registration in time: those with a health check are served for as long as it passes", "registrations", late)
	}
}

// room reports whether there is room for another address. Where there was none, the oldest tenth of those that have ended is
// forgotten. The caller holds mu.
func (s *Store) room() bool {
	most := 2*s.most() + s.watched
	if len(s.all) < most {
		return true
	}
	var ended []*entry
	for _, e := range s.all {
		if e.State.ended() {
			ended = append(ended, e)
		}
	}
	slices.SortFunc(ended, func(a, b *entry) int { return a.Since.Compare(b.Since) })
	for _, e := range ended[:(len(ended)+9)/10] {
		s.forget(e.Addr)
	}
	return len(s.all) < most
}

// forget drops an entry. The caller holds mu.
func (s *Store) forget(addr netip.AddrPort) {
	s.count(s.all[addr], -1)
	s.unindex(s.all[addr])
	s.list(s.all[addr], false)
	delete(s.all, addr)
	s.unsaved.addrs[addr] = true
	s.dirty.Set()
}

// Refuse ends the registration of a process whose port has refused: another program may answer there by now. If the
// first one lives, its next renewal brings it back. One with a lease ends with that.
func (s *Store) Refuse(endpoint probe.Key) {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch e := s.at(endpoint); {
	case e == nil || e.State.ended():
	case e.Life != 0 && e.State == Renewed:
		e.refused = time.Now()
	default:
		s.become(time.Now(), e, Refused)
	}
}

// Forget ends the registration of an endpoint that is late, and of which nothing was heard for long: its machine may be gone. An EDS
// server that hears its program says otherwise.
func (s *Store) Forget(endpoint probe.Key) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if e := s.at(endpoint); e != nil && e.State == Late && (e.Stamp.Server == s.opts.Self || !s.alive[e.Stamp.Server]) {
		s.become(time.Now(), e, Lost)
	}
}
