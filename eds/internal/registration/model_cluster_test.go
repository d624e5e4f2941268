package registration_test

import (
	"context"
	"errors"
	"log/slog"
	"math/rand/v2"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/uuid"
	"go.etcd.io/bbolt"

	"github.com/rollcall-fleet/rollcall/eds/internal/override"
	"github.com/rollcall-fleet/rollcall/eds/internal/probe"
	"github.com/rollcall-fleet/rollcall/eds/internal/registration/regstore"
	"github.com/rollcall-fleet/rollcall/eds/internal/replica/antientropy"
	"github.com/rollcall-fleet/rollcall/eds/internal/roster"
	"github.com/rollcall-fleet/rollcall/fleet"
)

// gossipTimeout is how long a server goes on believing that an unreachable peer is alive.
const gossipTimeout = 4 * time.Second

// disk drops all writes once its server has crashed, so that stopping a server saves nothing.
type disk struct {
	*bbolt.DB
	crashed atomic.Bool
}

func (d *disk) Update(f func(*bbolt.Tx) error) error {
	if d.crashed.Load() {
		return errors.New("the server has crashed")
	}
	return d.DB.Update(f)
}

// server is the real stores and replicators of an EDS server. The cluster stands in for its gossip and its probes.
type server struct {
	index         int
	disk          *disk
	member        *fleet.Member
	registrations *regstore.Store
	overrides     *override.Store
	setMembers    []func([]*fleet.Member)
	stop          func()
	lastContact   map[*fleet.Member]time.Time

	// These fields are guarded by cluster.mu.
	mux       *antientropy.Mux
	down      bool
	paused    bool
	rejecting bool                        // Its firewall rejects all outgoing connections.
	delayed   []func(to *antientropy.Mux) // Messages that arrived while it was paused.
}

func (s *server) isRunning() bool { return !s.down && !s.paused }

// cluster is three servers and the network between them.
type cluster struct {
	t         *testing.T
	servers   [3]*server
	listening func(netip.AddrPort) bool
	seed      uint64
	starts    byte

	mu  sync.Mutex
	cut [3][3]bool // Whether messages from the first server to the second are lost.
}

func newCluster(t *testing.T, seed uint64, dbs [3]*bbolt.DB, listening func(netip.AddrPort) bool) *cluster {
	c := &cluster{t: t, seed: seed, listening: listening}
	for i, db := range dbs {
		c.servers[i] = &server{index: i, disk: &disk{DB: db}, down: true}
	}
	step(func() {
		for _, s := range c.servers {
			c.start(s)
		}
	})
	return c
}

// change modifies the state that the servers' goroutines read.
func (c *cluster) change(f func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	f()
}

// start starts a new process on the server's disk.
func (c *cluster) start(s *server) {
	c.starts++
	member := &fleet.Member{ID: uuid.UUID{c.starts, 1}, Role: fleet.RoleEDS, Liveness: fleet.Alive}
	s.disk, s.lastContact = &disk{DB: s.disk.DB}, make(map[*fleet.Member]time.Time)
	var err1, err2 error
	s.registrations, err1 = regstore.New(regstore.Options{
		Self:         member.ID,
		DB:           slottedDisk{s.disk},
		ListEndedFor: time.Hour,
		ClockLead:    func() (time.Duration, bool) { return 0, true },
		Combine:      combineNotes,
		Random:       rand.New(rand.NewPCG(c.seed, 1+uint64(c.starts))).Uint32N,
		Unreadable:   func(string) { c.t.Error("a stored registration cannot be read") },
		Logger:       slog.New(slog.DiscardHandler),
	})
	s.overrides, err2 = override.NewStore(s.disk, override.Options{Server: uuid.UUID{byte(s.index), 2}})
	if err := errors.Join(err1, err2); err != nil {
		c.t.Fatal(err)
	}
	c.change(func() { s.member = member })
	c.resume(s)
}

// resume starts the server's goroutines, and delivers the messages that have waited for them.
func (c *cluster) resume(s *server) {
	from, logger := s.member, slog.New(slog.DiscardHandler)
	mux := antientropy.NewMux(func(to *fleet.Member, b []byte) error { return c.send(s, from, to, b) })
	registrations := antientropy.Register(mux, antientropy.Registrations, antientropy.Options[regstore.Registration]{
		Self: from.ID, Store: s.registrations, Encode: sortedEncoder(regstore.Encode), Decode: regstore.Decode,
		Logger: logger,
	})
	overrides := antientropy.Register(mux, antientropy.Overrides, antientropy.Options[override.Override]{
		Self: from.ID, Store: s.overrides, Encode: sortedEncoder(override.Encode), Decode: override.Decode,
		Logger: logger,
	})
	s.setMembers = []func([]*fleet.Member){registrations.SetPeers, overrides.SetPeers}
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	runFrom := func(slot int, run func(context.Context)) {
		running.Go(func() {
			awaitSlot(slot) // Its ticker then always fires in that slot.
			run(ctx)
		})
	}
	runFrom(sweepSlot, s.registrations.Run)
	runFrom(compareSlot, registrations.Run)
	runFrom(compareSlot, overrides.Run)
	s.stop = func() {
		step(func() {
			cancel()
			running.Wait()
		})
	}
	c.change(func() {
		for _, deliver := range s.delayed {
			deliver(mux)
		}
		s.mux, s.down, s.paused, s.delayed = mux, false, false, nil
	})
}

func (c *cluster) pause(s *server) {
	c.change(func() { s.paused = true })
	s.stop()
}

func (c *cluster) crash(s *server) {
	s.disk.crashed.Store(true)
	c.change(func() { s.down, s.paused, s.delayed = true, false, nil })
	s.stop()
}

// wipe empties the disk of a server that is down.
func (c *cluster) wipe(s *server) {
	err := s.disk.DB.Update(func(tx *bbolt.Tx) error {
		for _, name := range append(override.BucketNames(), regstore.Bucket) {
			if tx.Bucket([]byte(name)) != nil {
				if err := tx.DeleteBucket([]byte(name)); err != nil {
					return err
				}
			}
		}
		return nil
	})
	if err != nil {
		c.t.Fatal(err)
	}
}

// heal ends all faults.
func (c *cluster) heal() {
	c.change(func() { c.cut = [3][3]bool{} })
	for _, s := range c.servers {
		c.change(func() { s.rejecting = false })
		switch {
		case s.down:
			c.start(s)
		case s.paused:
			c.resume(s)
		}
	}
	sleep(stepTime)
}

func (c *cluster) send(sender *server, from, to *fleet.Member, b []byte) error {
	awaitSlot(firstSendSlot + sender.index)
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, s := range c.servers {
		switch {
		case s.member != to || s.down || c.cut[sender.index][s.index] || sender.rejecting || s.rejecting:
		case s.paused:
			s.delayed = append(s.delayed, func(mux *antientropy.Mux) { mux.Receive(from, b) })
			return nil
		default:
			s.mux.Receive(from, b)
			return nil
		}
	}
	return errors.New("the server is unreachable")
}

// canAsk reports whether s gets an answer from peer.
func (c *cluster) canAsk(s, peer *server) bool {
	return peer.isRunning() && !s.rejecting && !peer.rejecting && !c.cut[s.index][peer.index] && !c.cut[peer.index][s.index]
}

// tick does what gossip and the probes do every second.
func (c *cluster) tick() {
	for _, s := range c.servers {
		if s.isRunning() {
			c.gossip(s)
			c.probe(s)
		}
	}
}

func (c *cluster) gossip(s *server) {
	members, alive := []*fleet.Member{s.member}, map[uuid.UUID]bool{s.member.ID: true}
	for _, peer := range c.servers {
		if peer != s && c.canAsk(s, peer) {
			s.lastContact[peer.member] = time.Now()
		}
	}
	for m, at := range s.lastContact {
		if time.Since(at) < gossipTimeout {
			members, alive[m.ID] = append(members, m), true
		}
	}
	s.registrations.SetLiveServers(alive)
	for _, set := range s.setMembers {
		set(roster.Of(s.member.ID, members).Running())
	}
	synctest.Wait()
}

// probe goes through the endpoints by address, because their IDs are random.
func (c *cluster) probe(s *server) {
	members, revision := s.registrations.MembersAndRevision()
	members = slices.Clone(members)
	slices.SortFunc(members, func(a, b *fleet.Member) int { return a.Endpoint.Addr.Compare(b.Endpoint.Addr) })
	for _, m := range members {
		key := probe.KeyOf(m)
		if m.Registered.Refused || m.Liveness == fleet.Left || (c.listening(key.Addr) && !s.rejecting) {
			continue
		}
		opinion := c.askPeers(s, key)
		if s.registrations.Observe(key, regstore.AnyRevision, opinion); opinion != regstore.Reached {
			s.registrations.Observe(key, revision, regstore.PortRefused)
		}
		synctest.Wait()
	}
	suspects, suspectedIn := s.registrations.Suspects()
	slices.SortFunc(suspects, func(a, b probe.Key) int { return a.Addr.Compare(b.Addr) })
	for _, key := range suspects {
		s.registrations.Observe(key, suspectedIn, c.askPeers(s, key))
		synctest.Wait()
	}
}

// askPeers does what peers.Peers.AskToReach does.
func (c *cluster) askPeers(s *server, endpoint probe.Key) regstore.Observation {
	answers, missing := 0, 0
	for _, peer := range c.servers {
		switch {
		case peer == s || time.Since(s.lastContact[peer.member]) >= gossipTimeout:
		case !c.canAsk(s, peer):
			missing++
		default:
			if active, _ := peer.registrations.Status(endpoint); active && c.listening(endpoint.Addr) {
				return regstore.Reached
			}
			answers++
		}
	}
	if answers == 0 || missing > 0 {
		return regstore.Unanswered
	}
	return regstore.NotReached
}

// waitSaved waits until the server has written its record for addr, as a handler does before it responds.
func (s *server) waitSaved(addr netip.AddrPort) {
	synctest.Wait() // Otherwise it would depend on the scheduler whether the write has already begun.
	s.registrations.WaitSaved(context.Background(), addr)
}

// record returns the server's record for addr, or the zero value.
func (s *server) record(addr netip.AddrPort) regstore.Registration {
	for r := range s.registrations.Records(func(byte) bool { return true }) {
		if r.Addr == addr {
			return r
		}
	}
	return regstore.Registration{}
}
