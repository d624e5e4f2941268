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
	lookEvery = time.Second // How often the store checks for overdue registrations.

	// maxDrainTime is how long an endpoint may stay in the Leaving state, even if clients still have requests in
	// flight.
	leavesMost = 10 * time.Minute
)

// New returns a Store with the registrations that are on disk. Each gets a full TTL, starting now.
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

// Run marks overdue registrations and saves changes to disk until ctx is done.
func (s *Store) Run(ctx context.Context) {
	var writing sync.WaitGroup // Saving runs separately, so that a hung disk does not stop leases from expiring.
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

// SetLiveServers tells the store which EDS servers are alive. A live server is responsible for the leases of the
// registrations that carry its stamp.
func (s *Store) Servers(alive map[uuid.UUID]bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.alive = alive
}

// sweep expires leases and deletes old tombstones.
func (s *Store) look(now time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	expires, late := s.terms().Expires, 0
	// If this process was paused, renewals may have been waiting that long.
	paused := max(0, now.Sub(s.looked)-2*lookEvery)
	s.looked = now
	for addr, e := range s.all {
		e.heard = e.heard.Add(paused)
		elsewhere := e.Stamp.Server != s.opts.Self && s.alive[e.Stamp.Server] // That server tracks the lease.
		switch {
		case e.State == Leaving && now.Sub(e.Since) > leavesMost && !elsewhere:
			// Nobody waited for the drain to finish.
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
				e.refused = time.Time{} // The application must have renewed at the other server since.
			}
		case s.held[probe.Key{ID: e.ID, Addr: addr}] > 0:
			// The stamp is from a server that served another process of the application and is gone, so take over.
			if e.Stamp.Server != s.opts.Self {
				s.change(now, e.Registration)
			}
		case e.Life == Unlimited || now.Sub(e.heard) <= e.life(expires):
		case e.refusedSince(): // Another process may have the port by now.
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

// makeRoom reports whether another address fits in the store. If the store is full, it first deletes the oldest 10% of
// the ended registrations. The caller holds mu.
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

// remove deletes the entry for addr from memory and from disk. The caller holds mu.
func (s *Store) forget(addr netip.AddrPort) {
	s.count(s.all[addr], -1)
	s.unindex(s.all[addr])
	s.list(s.all[addr], false)
	delete(s.all, addr)
	s.unsaved.addrs[addr] = true
	s.dirty.Set()
}

// MarkRefused ends a registration whose port refused a connection, because another process may be listening there by
// now. If the application is alive, its next renewal registers it again. A renewed registration with its own TTL ends
// only when that TTL expires.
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

// MarkLost ends an overdue registration whose endpoint has been unreachable for a long time, because its machine may be
// gone. An EDS server that still receives its renewals will restore it.
func (s *Store) Forget(endpoint probe.Key) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if e := s.at(endpoint); e != nil && e.State == Late && (e.Stamp.Server == s.opts.Self || !s.alive[e.Stamp.Server]) {
		s.become(time.Now(), e, Lost)
	}
}
