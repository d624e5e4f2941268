package gossip

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"

	"github.com/google/uuid"
	"github.com/hashicorp/memberlist"
	"golang.org/x/sync/semaphore"

	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/gossip/internal/message"
	"github.com/rollcall-fleet/rollcall/internal/limit/ratelimit"
	"github.com/rollcall-fleet/rollcall/internal/util/latest"
	"github.com/rollcall-fleet/rollcall/internal/util/panics"
)

// ErrClosed is returned by calls on a pool that was closed or left.
var ErrClosed = errors.New("gossip pool is closed")

// Pool is this process's membership of the gossip pool. Its methods may be called
// from any goroutine.
type Pool struct {
	id           uuid.UUID
	log          *slog.Logger
	quiet        *throttle
	list         *memberlist.Memberlist
	members      *members
	delegate     *delegate
	shared       func(*fleet.Member, []byte) // nil when nothing is shared
	probeTimeout time.Duration
	encode       func(fleet.Member) ([]byte, error) // what to announce, signed if it is to be
	envelopes    *message.Envelopes
	handlers     map[message.Kind]handler // of what the envelopes let in
	challenges   challenges
	relaying     relaying
	queried      queried
	answering    *semaphore.Weighted
	finishing    *semaphore.Weighted                               // see finish.go
	answer       func(ctx context.Context, question []byte) []byte // nil: no question of an EDS server is answered
	transport    memberlist.Transport
	sorted       *sorter // on top of it
	links        *links
	tunnels      *tunnels
	reported     atomic.Pointer[Report] // what is announced, for the links
	counts       *counts
	queries      chan message.Message // bounded; never waited for
	callers      chan netip.AddrPort  // bounded; never waited for
	started      atomic.Bool          // what arrives earlier is dropped; see receive
	joining      chan struct{}        // closed by Join

	keying   sync.Mutex // guards keyring and removals
	keyring  keyring
	removals *removals     // nil but for an EDS server
	removed  latest.Signal // see KeyRemoved

	asking   sync.Mutex // guards asked
	asked    map[uuid.UUID]chan KeyAnswer
	missing  latest.Signal
	accuser  atomic.Pointer[fleet.Member] // who said last that this process is missing; nil: none did
	receipts chan fleet.Receipt           // bounded; never waited for
	update   latest.Signal                // asks the announcer to publish

	stale     latest.Signal // see Refresh
	refreshed atomic.Pointer[time.Time]

	ctx    context.Context // done once the pool is to be shut down
	cancel context.CancelFunc
	stop   context.CancelFunc // ends the rejoin loop alone
	rested chan struct{}      // closed once that has ended
	wg     sync.WaitGroup     // the rejoin loop, the announcer, words on their way

	failed chan error         // capacity one; written by the watchdog
	wedged chan struct{}      // closed by the watchdog
	rest   context.CancelFunc // ends the watchdog, which outlives all else
	guard  sync.WaitGroup     // the watchdog

	announcing sync.Mutex // guards what follows
	revision   uint64     // of the last announcement
	announced  time.Time  // when that was

	ending sync.Mutex // held by Leave and Close
	ended  bool       // guarded by ending
}

// Start listens and announces opts.Member. It does not wait for the seeds: they
// are tried in the background for as long as the pool is open.
func Start(opts Options) (*Pool, error) { return start(opts, lookup) }

// Open is Start without its last step, for a program whose parts need the pool and answer others: it makes
// them and then calls Join. Until then no seed is tried, and what other EDS servers share and ask is dropped.
func Open(opts Options) (*Pool, error) { return begin(opts, lookup) }

func lookup(ctx context.Context, host string) ([]netip.Addr, error) {
	return net.DefaultResolver.LookupNetIP(ctx, "ip", host)
}

func start(opts Options, lookup lookupFunc) (*Pool, error) {
	p, err := begin(opts, lookup)
	if err == nil {
		p.Join(opts.Shared, opts.Answer)
	}
	return p, err
}

// Join ends what Open began. Its arguments are those of Options with these names. It is called once, before any
// other method that asks members.
func (p *Pool) Join(shared func(from *fleet.Member, b []byte), answer func(ctx context.Context, question []byte) []byte) {
	p.shared, p.answer = shared, answer
	close(p.joining)
}

// hasJoined reports whether Join was called, which sets shared and answer.
func (p *Pool) hasJoined() bool {
	select {
	case <-p.joining:
		return true
	default:
		return false
	}
}

func begin(opts Options, lookup lookupFunc) (*Pool, error) {
	meta, err := opts.prepare()
	if err != nil {
		return nil, fmt.Errorf("gossip: %w", err)
	}
	seeds, err := opts.checkSeeds()
	if err != nil {
		return nil, fmt.Errorf("gossip: %w", err)
	}
	quiet, count := newThrottle(), &counts{}
	p := &Pool{
		id: opts.Member.ID, log: opts.Logger, quiet: quiet, answering: semaphore.NewWeighted(answersAtOnce), finishing: semaphore.NewWeighted(leavesAtOnce), counts: count, encode: opts.encode, envelopes: opts.envelopes(),
		queries: make(chan message.Message, keyQueries), callers: make(chan netip.AddrPort, callers),
		members: newMembers(opts.Member.ID.String(), opts.Logger, quiet, opts.admission(count)),
		removed: latest.NewSignal(), missing: latest.NewSignal(), receipts: make(chan fleet.Receipt, keepReceipts), update: latest.NewSignal(), stale: latest.NewSignal(),
		joining: make(chan struct{}), rested: make(chan struct{}),
		revision: opts.Member.Revision, announced: time.Now(), failed: make(chan error, 1), wedged: make(chan struct{}),
	}
	p.members.keep = opts.Forget
	if opts.Member.Role == fleet.RoleEDS {
		p.removals = newRemovals()
		p.asked = map[uuid.UUID]chan KeyAnswer{p.removals.last: p.removals.answers}
	}
	p.relaying.rates = ratelimit.New(opts.Bounds.MaxMembers, opts.Bounds.MaxMembers)
	p.members.panics = panics.Catcher{Logger: opts.Logger, Count: opts.Panicked}
	p.handlers = p.newHandlers()
	p.delegate = newDelegate(meta, p.receive, p.members.panics)
	p.reported.Store(&Report{Revision: opts.Member.Revision, Health: opts.Member.Endpoint.Health})
	p.ctx, p.cancel = context.WithCancel(context.Background())
	p.tunnels = newTunnels(p.ctx, opts.Bind)
	if p.list, err = opts.create(p, bridge(opts.Logger, quiet, p.members.drains)); err != nil {
		p.cancel()
		return nil, err
	}
	p.watch(watchdog{check: func() { p.list.NumMembers() }, every: watchEvery, ticks: watchTicks})
	ctx, stop := context.WithCancel(p.ctx)
	p.stop = stop
	r := &rejoiner{
		seeds: seeds, remembered: opts.Remembered, fleet: opts.Fleet, local: opts.local(),
		members: p.members, join: p.join, names: newNames(lookup), rests: make(rests), log: opts.Logger,
	}
	p.wg.Go(func() {
		defer close(p.rested)
		select {
		case <-p.joining:
			r.run(ctx)
		case <-ctx.Done():
		}
	})
	p.wg.Go(p.announcer)
	p.wg.Go(p.keyKeeper)
	p.wg.Go(p.tellLost)
	p.wg.Go(p.watchAddress)
	if opts.Member.Role == fleet.RoleEDS {
		p.wg.Go(p.refresher)
		for range callsAll {
			p.wg.Go(p.answerCalls)
		}
	}
	p.started.Store(true)
	return p, nil
}

// Self returns this process as the others see it.
func (p *Pool) Self() fleet.Member { return p.members.self() }

// Members returns every member seen, this process, quarantined and departed ones
// included, sorted by id. Those that left or died are kept for an hour. The list is
// shared until something changes: it is read-only.
func (p *Pool) Members() []*fleet.Member { return p.members.list() }

// Changed receives after Members would answer differently. It holds one signal: a
// reader that was away sees one, however many changes there were.
func (p *Pool) Changed() <-chan struct{} { return p.members.changed }

// Urgent receives after a member that was healthy has said directly, ahead of gossip,
// that it is not. It holds one signal, as Changed does, which receives as well.
func (p *Pool) Urgent() <-chan struct{} { return p.members.urgent }

// Joined is closed once a member other than this process was seen, because a seed
// or a remembered member let us in, or because another member joined us.
func (p *Pool) Joined() <-chan struct{} { return p.members.joined }

// Close shuts down without notice: to the others it is a crash. It waits for a
// Leave that is under way and hurries it. Further calls do nothing.
func (p *Pool) Close() error {
	p.cancel()
	p.ending.Lock()
	defer p.ending.Unlock()
	if !p.ended {
		p.shutdown()
	}
	return nil
}

// shutdown ends everything and waits for it. The caller holds ending.
func (p *Pool) shutdown() {
	p.ended = true
	p.members.close()
	p.announcing.Lock() // announcements under way have finished, no other begins
	p.cancel()
	p.announcing.Unlock()
	p.links.close()
	_ = p.tunnels.Close()
	p.tunnels.endAll()
	err := p.unlessWedged(func() error {
		defer p.wg.Wait()
		return p.list.Shutdown()
	})
	p.rest()
	p.guard.Wait()
	if err != nil {
		p.log.Warn("gossip did not shut down cleanly", "err", err)
	}
}

// join exchanges the full state with the member at addr.
func (p *Pool) join(addr netip.AddrPort) error {
	_, err := p.list.Join([]string{addr.String()})
	return err
}
