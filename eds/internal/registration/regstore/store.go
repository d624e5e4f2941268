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
	// Active registrations by applications. As many ended ones are kept in addition.
	DefaultMost = 20_000
	watchedMost = 200_000 // Active registrations by all agents together.
	// Long enough that a server that was offline does not restore ended registrations.
	keepEnded = 3 * 24 * time.Hour
	maxMade   = 4096 // Changes waiting to be replicated. Anti-entropy repairs any that are dropped.
)

// Options configure a Store.
type Options struct {
	Self       uuid.UUID // The member ID of this EDS server.
	DB         database.Transactor
	Forget     time.Duration     // How long an ended registration stays in Members.
	Most       int               // Zero means DefaultMaxActive.
	Unreadable func(kind string) // Called for each stored record that cannot be decoded.
	Logger     *slog.Logger
}

// Store holds the registrations of all EDS servers. It is safe for concurrent use, except that Run and DrainOutbox must
// each have a single caller.
type Store struct {
	opts    Options
	changed latest.Signal
	urgent  latest.Signal
	made    latest.Signal
	dirty   latest.Signal
	awaited latest.Signal // Signaled when a request is waiting for the next disk write.
	refusal latest.Signal

	mu       sync.Mutex // Guards the fields below.
	clock    replica.Clock
	all      map[netip.AddrPort]*entry
	named    map[string]*entry  // Keyed by Lease.Names.
	stand    int                // Active registrations made by applications.
	watched  int                // Active registrations made by agents.
	machines map[netip.Addr]int // activeDirect, broken down by the endpoint's IP address.
	sessions map[agent]*session
	sums     replica.Digest
	listing  listing           // Active and recently ended registrations.
	fresh    []Registration    // Local changes that DrainOutbox has not returned yet.
	unsaved  write             // The next disk write.
	saving   write             // The disk write in progress, if any.
	held     map[probe.Key]int // Number of long-lived requests to this server, by endpoint. See Hold.
	refused  []probe.Key       // Endpoints that DrainRefusals has not returned yet.
	looked   time.Time
	// EDS servers that are alive according to gossip. The map is replaced, never modified.
	alive map[uuid.UUID]bool
}

// entry is the latest registration for an address, plus state that is local to this server.
type entry struct {
	Registration
	member *fleet.Member
	listed bool // Whether member is in Store.members.
	// The last renewal, or the last time that the server which receives the renewals was seen alive.
	heard time.Time
	came  time.Time     // Zero if another server receives or received the renewals.
	term  time.Duration // The TTL that the application was given at its last renewal.
	// When the port refused a connection after the last renewal, or zero. Only set if Lease.TTL is.
	refused time.Time
}

// LeaseTerms tell an application how often to renew, and how long its registration lasts without a renewal.
type Terms struct{ Again, Expires time.Duration }

// Put registers an endpoint, or renews or updates its registration. It returns the ID of the endpoint's process.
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
		r.Since = was.Since // Only the receiving server or the agent's session has changed.
	}
	if err := s.make(now, r); err != nil {
		return uuid.Nil, Terms{}, err
	}
	s.all[addr].came = now
	return r.ID, s.terms(), nil
}

// Check returns the error that Put would return for req, ignoring the capacity limits. It changes nothing.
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

// isFull reports whether accepting req would exceed a limit on active registrations. Any user of a machine can register
// endpoints, so one machine may use only a quarter of the capacity. The caller holds mu.
func (s *Store) full(c Request) bool {
	if c.Watched {
		return s.watched >= watchedMost
	}
	if e := s.named[c.name()]; e.known() && !e.State.ended() {
		return false // The application has moved, and its old registration is about to end.
	}
	return s.stand >= s.most() || s.machines[c.Member.Endpoint.Addr.Addr()] >= s.most()/4
}

// Deregister starts draining the registration at addr, and MarkLeft completes it. An empty by means an operator, who
// may deregister anything. Deregister returns the previous registration, and false if the service has none at addr.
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

// MarkLeft completes a deregistration, once no client has a request in flight to the endpoint.
func (s *Store) Gone(endpoint probe.Key) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if e := s.at(endpoint); e != nil && e.State == Leaving {
		s.become(time.Now(), e, Left)
	}
}

// entryOf returns the entry of an endpoint, or nil if its address is unknown or belongs to another process. The caller
// holds mu.
func (s *Store) at(endpoint probe.Key) *entry {
	if e := s.all[endpoint.Addr]; e != nil && e.ID == endpoint.ID {
		return e
	}
	return nil
}

// Hold records that an endpoint's application or agent keeps a request open to this server. The registration does not
// become overdue until release is called.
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

// Renew renews an endpoint's registration without changing it. It reports false if the registration has ended or
// another process has the address.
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

// Status reports whether an endpoint's registration is active, and whether its application keeps a request open to this
// server. An agent's request does not count, because it does not prove that the application is alive.
func (s *Store) Known(endpoint probe.Key) (stands, held bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	e := s.at(endpoint)
	return e != nil && !e.State.ended(), s.held[endpoint] > 0 && !(e != nil && e.Watched)
}

// ChangedAt returns when an endpoint's registration last changed, which equals the Since field of its member. It
// reports false if there is no registration.
func (s *Store) Since(endpoint probe.Key) (time.Time, bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if e := s.at(endpoint); e != nil {
		return e.member.Since, true
	}
	return time.Time{}, false
}

// IsActive reports whether service has a registration at addr that has not ended.
func (s *Store) Stands(service string, addr netip.AddrPort) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	e := s.all[addr]
	return e != nil && e.member.Service == service && !e.State.ended()
}

// setState moves a registration to another state. The caller holds mu.
func (s *Store) become(now time.Time, e *entry, state State) {
	r := e.Registration
	r.State, r.Since, r.Vanished = state, now.UTC(), false
	if state == Refused && e.refusedSince() {
		r.Since = e.refused.UTC() // Anything that answered after the refusal may be another process.
	}
	s.change(now, r)
}

// update stores a modified copy of a registration. The original was valid, so this cannot fail. The caller holds mu.
func (s *Store) change(now time.Time, r Registration) { _ = s.make(now, r) }

// putLocal stamps a change made at this server, stores it and queues it for replication. The caller holds mu.
func (s *Store) make(now time.Time, r Registration) error {
	var came time.Time
	if was := s.at(probe.Key{ID: r.ID, Addr: r.Addr}); was != nil {
		came = was.came
	}
	r.Stamp, r.Came = s.clock.Next(now), time.Time{}
	if r.State != Renewed { // Otherwise every renewal would have to be replicated.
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

// put replaces the entry for r's address, and updates the indexes and counters. The caller holds mu.
func (s *Store) put(now time.Time, r Registration) error {
	m, err := r.Member()
	if err != nil {
		return err
	}
	was := s.all[r.Addr]
	if was != nil {
		s.unindex(was)
		if was.member.Equal(m) {
			m = was.member // Keep the pointer, because nothing that the registry sees has changed.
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

// setListed adds the member of e to the result of Members, or removes it. The caller holds mu.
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

// count adds e to the digest and the counters if delta is 1, and removes it if delta is -1. The caller holds mu.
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

// LeaseTerms returns the current renewal interval and TTL.
func (s *Store) Terms() Terms {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.terms()
}

// leaseTerms computes the terms, which are the same for all applications. The interval grows with the number of
// registrations, to limit the rate of renewals. The caller holds mu.
func (s *Store) terms() Terms {
	again := min(max(leastAgain, time.Duration(s.stand)*time.Second/renewalsPerSecond), mostAgain).Round(time.Second)
	return Terms{Again: again, Expires: missed * again}
}

const (
	leastAgain = 10 * time.Second
	mostAgain  = time.Minute
	// Target rate for all applications together, until the interval reaches maxRenewInterval.
	renewalsPerSecond = 100
	missed            = 3 // A registration is overdue after this many missed renewals.
)

// Members returns the registered endpoints as members, sorted by ID. The slice stays the same until something changes,
// and callers must not modify it.
func (s *Store) Members() []*fleet.Member {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.listing.members()
}

// Changed is signaled when the result of Members has changed.
func (s *Store) Changed() <-chan struct{} { return s.changed }

// Urgent is signaled, in addition to Changed, when an endpoint may have to stop receiving traffic: it has ended, is
// draining, is overdue, was replaced or is not healthy.
func (s *Store) Urgent() <-chan struct{} { return s.urgent }
