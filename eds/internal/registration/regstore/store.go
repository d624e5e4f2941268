package regstore

import (
	"cmp"
	"fmt"
	"log/slog"
	"net/netip"
	"sync"
	"time"

	"github.com/google/uuid"

	"github.com/rollcall-fleet/rollcall/eds/internal/probe"
	"github.com/rollcall-fleet/rollcall/eds/internal/replica"
	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/database"
	"github.com/rollcall-fleet/rollcall/internal/util/latest"
)

// The limits of a Store.
const (
	DefaultMost = 20_000             // registrations of programs that stand, and as many that have ended
	watchedMost = 200_000            // those of agents, of which each may bring so many
	keepEnded   = 3 * 24 * time.Hour // so that a server that was away does not bring them back
	maxMade     = 4096               // changes that wait to be shared; those dropped are found by comparing
)

// Options configure a Store.
type Options struct {
	Self       uuid.UUID           // this EDS server, in the pool
	DB         database.Transactor // keeps the registrations
	Forget     time.Duration       // for how long an endpoint that has ended is known
	Most       int                 // 0 stands for DefaultMost
	Unreadable func(kind string)   // called for each record on disk that is skipped
	Logger     *slog.Logger
}

// Store has the registrations of all EDS servers. Any goroutine may call its methods, but Run and TakeMade, which have one
// caller.
type Store struct {
	opts    Options
	changed latest.Signal
	urgent  latest.Signal
	made    latest.Signal
	dirty   latest.Signal
	awaited latest.Signal // a request waits for the next write
	refusal latest.Signal

	mu       sync.Mutex // guards the fields below
	clock    replica.Clock
	all      map[netip.AddrPort]*entry
	named    map[string]*entry  // by the names of their leases
	stand    int                // entries that have not ended, but for those that agents watch
	watched  int                // these
	machines map[netip.Addr]int // part of stand, by machine
	sessions map[agent]*session
	sums     replica.Digest
	listing  listing            // of all that stand, or have ended lately
	fresh    []Registration     // made here, not yet taken by TakeMade
	unsaved  write              // the next one
	saving   write              // the one under way, if any
	held     map[probe.Key]int  // requests that programs keep open here
	refused  []probe.Key        // held ones whose ports have refused, not yet taken by TakeRefusals
	looked   time.Time          // for late ones
	alive    map[uuid.UUID]bool // EDS servers that gossip reaches; replaced, never written
}

// entry is the latest registration at an address.
type entry struct {
	Registration
	member  *fleet.Member
	listed  bool          // its member is
	heard   time.Time     // when it was renewed last; or when the server that hears it was last seen
	came    time.Time     // its last request; zero where another server hears it, or did
	term    time.Duration // that its program was given then
	refused time.Time     // when its port did so since, for one with a lease; zero: it has not
}

// Terms say when a program is to come again.
type Terms struct{ Again, Expires time.Duration }

// Put registers an endpoint, renews its registration, or changes it. It reports the id of its process.
func (s *Store) Put(c Request) (uuid.UUID, Terms, error) {
	now, addr := time.Now(), c.Member.Endpoint.Addr
	s.mu.Lock()
	defer s.mu.Unlock()
	was := s.all[addr]
	if c.Watched && c.Session < s.sessions[agent{c.By.By, string(c.Note)}].latest() {
		return uuid.Nil, Terms{}, ErrLater
	}
	if err := was.refuses(c); err != nil {
		return uuid.Nil, Terms{}, err
	}
	if (was == nil || was.State.ended()) && s.full(c) || was == nil && !s.room() {
		return uuid.Nil, Terms{}, fmt.Errorf("%w: %d stand, %d of them at %s", ErrFull, s.stand+s.watched, s.machines[addr.Addr()], addr.Addr())
	}
	if was.owns() && was.name() != "" && was.member.Service != c.Member.Service {
		s.opts.Logger.Warn("another service is registered at the same address, which has one: if both run there, give each a port of its own", "address", addr, "was", was.member.Service, "is", c.Member.Service)
	}
	r, err := c.registration(now, was)
	if err != nil {
		return uuid.Nil, Terms{}, err
	}
	if was != nil && was.ID == r.ID && was.State == Renewed && was.says(r) {
		was.renewed(now, s.terms())
		if was.Stamp.Server == s.clock.Server && was.Session == r.Session {
			return r.ID, s.terms(), nil
		}
		r.Since = was.Since // it is only heard by another server now, or in another session
	}
	if err := s.make(now, r); err != nil {
		return uuid.Nil, Terms{}, err
	}
	s.all[addr].came = now
	return r.ID, s.terms(), nil
}

// Check returns why Put would refuse c, unless that is for lack of room. It changes nothing.
func (s *Store) Check(c Request) error {
	r, err := c.registration(time.Now(), nil)
	if err == nil {
		_, err = r.decoded()
	}
	if err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.all[r.Addr].refuses(c)
}

func (s *Store) most() int { return cmp.Or(s.opts.Most, DefaultMost) }

// full reports whether as many stand as may. Each user of a machine may register programs there, and may take a quarter of the places. The
// caller holds mu.
func (s *Store) full(c Request) bool {
	if c.Watched {
		return s.watched >= watchedMost
	}
	if e := s.named[c.name()]; e.known() && !e.State.ended() {
		return false // its program has moved, and ends that one next
	}
	return s.stand >= s.most() || s.machines[c.Member.Endpoint.Addr.Addr()] >= s.most()/4
}

// End begins the end of the registration at an address: Gone completes it. By is "" for an operator, who may end any. It
// returns the registration as it was, and false if there was none for this service.
func (s *Store) End(service string, addr netip.AddrPort, by string) (was Registration, known bool, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	e := s.all[addr]
	switch {
	case e == nil || e.member.Service != service:
		return Registration{}, false, nil
	case e.State == Leaving || e.State == Left:
		return e.Registration, true, nil
	}
	if err := e.CheckEnd(by); err != nil {
		return Registration{}, false, err
	}
	s.become(time.Now(), e, Leaving)
	was = e.Registration
	was.Came = e.came.UTC()
	return was, true, nil
}

// Gone notes that no client has a request for an endpoint that leaves.
func (s *Store) Gone(endpoint probe.Key) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if e := s.at(endpoint); e != nil && e.State == Leaving {
		s.become(time.Now(), e, Left)
	}
}

// at returns the entry of a process, if it has its address. The caller holds mu.
func (s *Store) at(endpoint probe.Key) *entry {
	if e := s.all[endpoint.Addr]; e != nil && e.ID == endpoint.ID {
		return e
	}
	return nil
}

// Hold notes that the program of an endpoint keeps a request open, until release is called: for as long it is not late.
func (s *Store) Hold(endpoint probe.Key) (release func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.held[endpoint]++
	return func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		if s.held[endpoint]--; s.held[endpoint] == 0 {
			delete(s.held, endpoint)
		}
		if e := s.at(endpoint); e != nil {
			e.heard, e.came = time.Now(), time.Now()
		}
	}
}

// Renew renews the registration of an endpoint as it is. It reports false if that has ended, or another one has its address.
func (s *Store) Renew(endpoint probe.Key) (Terms, bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	e := s.at(endpoint)
	if e == nil || e.State.ended() {
		return Terms{}, false
	}
	terms := s.terms()
	e.renewed(time.Now(), terms)
	if e.State != Renewed {
		s.become(time.Now(), e, Renewed)
	}
	return terms, true
}

// Known reports whether an endpoint is registered here and has not ended, and whether its program keeps a request open: the one of an
// agent says nothing of the program.
func (s *Store) Known(endpoint probe.Key) (stands, held bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	e := s.at(endpoint)
	return e != nil && !e.State.ended(), s.held[endpoint] > 0 && !(e != nil && e.Watched)
}

// Since returns when the registration of an endpoint changed last, as its member has it. It reports false if there is none.
func (s *Store) Since(endpoint probe.Key) (time.Time, bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if e := s.at(endpoint); e != nil {
		return e.member.Since, true
	}
	return time.Time{}, false
}

// Stands reports whether an address is registered for a service, and has not ended.
func (s *Store) Stands(service string, addr netip.AddrPort) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	e := s.all[addr]
	return e != nil && e.member.Service == service && !e.State.ended()
}

// become notes another state of a registration. The caller holds mu.
func (s *Store) become(now time.Time, e *entry, state State) {
	r := e.Registration
	r.State, r.Since, r.Vanished = state, now.UTC(), false
	if state == Refused && e.refusedSince() {
		r.Since = e.refused.UTC() // what has answered since then may be another program
	}
	s.change(now, r)
}

// change stores another form of a registration: what was valid before stays so. The caller holds mu.
func (s *Store) change(now time.Time, r Registration) { _ = s.make(now, r) }

// make stores a change that is made here. The caller holds mu.
func (s *Store) make(now time.Time, r Registration) error {
	var came time.Time
	if was := s.at(probe.Key{ID: r.ID, Addr: r.Addr}); was != nil {
		came = was.came
	}
	r.Stamp, r.Came = s.clock.Next(now), time.Time{}
	if r.State != Renewed { // else other servers would have to hear of each renewal
		r.Came = came.UTC()
	}
	if err := s.put(now, r); err != nil {
		return err
	}
	s.all[r.Addr].came = came
	s.fresh = append(s.fresh, r)
	s.fresh = s.fresh[max(0, len(s.fresh)-maxMade):]
	s.made.Set()
	return nil
}

// put replaces what is known of an address. The caller holds mu.
func (s *Store) put(now time.Time, r Registration) error {
	m, err := r.Member()
	if err != nil {
		return err
	}
	was := s.all[r.Addr]
	if was != nil {
		s.unindex(was)
		if was.member.Equal(m) {
			m = was.member // only its server is another
		}
	}
	e := &entry{Registration: r, member: m, heard: now, came: r.Came, term: s.terms().Expires}
	s.all[r.Addr] = e
	s.index(e)
	s.count(e, 1)
	if was != nil {
		s.count(was, -1)
	}
	s.unsaved.addrs[r.Addr] = true
	s.dirty.Set()
	s.notice(r)
	if was != nil && was.member == m {
		e.listed = was.listed
	} else if was != nil {
		s.list(was, false)
		if r.State != Renewed || r.ID != was.ID && !was.State.ended() || m.Endpoint.Health != fleet.Healthy {
			s.urgent.Set()
		}
	}
	s.list(e, !e.State.ended() || now.Sub(e.Since) < s.opts.Forget)
	return nil
}

// list says whether the member of e is among Members. The caller holds mu.
func (s *Store) list(e *entry, listed bool) {
	switch {
	case listed == e.listed:
		return
	case listed:
		s.listing.add(e.member)
	default:
		s.listing.remove(e.member)
	}
	e.listed = listed
	s.changed.Set()
}

// count adds e to what is counted, or removes it. The caller holds mu.
func (s *Store) count(e *entry, by int) {
	id := hashOf(e.Addr)
	s.sums[byte(id)] ^= sumOf(e.Registration)
	if e.Watched {
		s.countSession(e, by)
	}
	switch {
	case e.State.ended():
	case e.Watched:
		s.watched += by
	default:
		s.stand += by
		if s.machines[e.Addr.Addr()] += by; s.machines[e.Addr.Addr()] == 0 {
			delete(s.machines, e.Addr.Addr())
		}
	}
}

// Terms returns when programs are to come again.
func (s *Store) Terms() Terms {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.terms()
}

// terms are the same for all programs: they come less often where there are many. The caller holds mu.
func (s *Store) terms() Terms {
	again := min(max(leastAgain, time.Duration(s.stand)*time.Second/renewalsPerSecond), mostAgain).Round(time.Second)
	return Terms{Again: again, Expires: missed * again}
}

const (
	leastAgain        = 10 * time.Second
	mostAgain         = time.Minute
	renewalsPerSecond = 100 // of all programs together, while that allows them to come once a minute
	missed            = 3   // renewals that may be lost before one is late
)

// Members returns the endpoints as members, sorted by id: the same slice until something changes. Callers must not modify it.
func (s *Store) Members() []*fleet.Member {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.listing.members()
}

// Changed receives after Members would return something else.
func (s *Store) Changed() <-chan struct{} { return s.changed }

// Urgent receives as well after an endpoint has ended, leaves, is late, is replaced or is not healthy.
func (s *Store) Urgent() <-chan struct{} { return s.urgent }
