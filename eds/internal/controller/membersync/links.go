package membersync

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"sync"
	"time"

	"golang.org/x/sync/semaphore"

	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/gossip"
	"github.com/rollcall-fleet/rollcall/internal/util/latest"
	"github.com/rollcall-fleet/rollcall/internal/util/slicediff"
)

const (
	linksAtOnce = 64 // Each dial has its own timeout.
	// Delay after a broken link or a failed dial. It doubles up to maxLinkBackoff.
	linkFirstRetry = 100 * time.Millisecond
	linkLastRetry  = 30 * time.Second
)

// Stream is the part of [gossip.Link] that Links uses.
type Stream interface {
	Read() (gossip.Report, error)
	Close() error
}

// Links keeps a stream open to each live upstream that is health-checked over a separate connection. The stream lets
// the upstream notice at once when this server exits, and announce changes without waiting for gossip. Upstreams that
// are health-checked over a stream already have one.
type Links struct {
	open func(context.Context, *fleet.Member) (Stream, error)
	// ended means that m's machine closed the stream, as it does when the process exits. Must not block.
	broke  func(m *fleet.Member, ended bool)
	logger *slog.Logger
	latest latest.Value[*registry.Snapshot]
	turns  *semaphore.Weighted
	wg     sync.WaitGroup
}

func NewLinks(open func(context.Context, *fleet.Member) (Stream, error), broke func(m *fleet.Member, ended bool), logger *slog.Logger) *Links {
	return &Links{open: open, broke: broke, logger: logger, latest: latest.New[*registry.Snapshot](), turns: semaphore.NewWeighted(linksAtOnce)}
}

// Update passes a new Snapshot to Run. It never blocks, and only the decision loop may call it.
func (l *Links) Update(snap *registry.Snapshot) { l.latest.Put(snap) }

// activeLink is a link that is open or being dialed.
type heldLink struct {
	member *fleet.Member
	stop   context.CancelFunc
}

// Run maintains the links until ctx is done, and returns once all of them are closed.
func (l *Links) Run(ctx context.Context) {
	defer l.wg.Wait()
	held := make(map[string]heldLink) // Keyed by member ID.
	var before []*fleet.Member
	for {
		var snap *registry.Snapshot
		select {
		case <-ctx.Done():
			for _, h := range held {
				h.stop()
			}
			return
		case snap = <-l.latest:
		}
		if slicediff.Same(before, snap.Members) {
			continue
		}
		before = snap.Members
		l.follow(ctx, held, snap.Members)
	}
}

// reconcile opens and closes links so that there is one for each member that needs it.
func (l *Links) follow(ctx context.Context, held map[string]heldLink, members []*fleet.Member) {
	wanted := make(map[string]bool, len(held))
	for _, m := range members {
		if !wantsLink(m) {
			continue
		}
		id := m.ID.String()
		wanted[id] = true
		if h, ok := held[id]; ok && h.member.Gossip == m.Gossip {
			continue
		} else if ok {
			h.stop()
		}
		one, stop := context.WithCancel(ctx)
		held[id] = heldLink{member: m, stop: stop}
		l.wg.Go(func() { l.dial(one, m, 0) })
	}
	for id, h := range held {
		if !wanted[id] {
			h.stop()
			delete(held, id)
		}
	}
}

// needsLink reports whether Links should keep a stream open to m.
func wantsLink(m *fleet.Member) bool {
	return m.Role == fleet.RoleUpstream && m.Quarantine == "" && m.Liveness == fleet.Alive && m.Probe.Kind != fleet.ProbeNone && m.Gossip.IsValid()
}

// dial opens a link after wait, retrying with exponential backoff. It reads the link in a new goroutine, so that the
// large stack that dialing needs is not kept for the life of the link.
func (l *Links) dial(ctx context.Context, m *fleet.Member, wait time.Duration) {
	for ; ; wait = min(max(2*wait, linkFirstRetry), linkLastRetry) {
		select {
		case <-time.After(wait):
		case <-ctx.Done():
			return
		}
		if l.turns.Acquire(ctx, 1) != nil {
			return
		}
		s, err := l.open(ctx, m)
		l.turns.Release(1)
		if err == nil {
			l.wg.Go(func() { l.read(ctx, m, s) })
			return
		}
		l.logger.Debug("could not open a stream to a member", "id", m.ID, "gossip", m.Gossip, "err", err)
	}
}

// read discards messages until the link breaks, and then redials. It also returns when ctx is done.
func (l *Links) read(ctx context.Context, m *fleet.Member, s Stream) {
	stop := context.AfterFunc(ctx, func() { _ = s.Close() })
	defer stop()
	var err error
	for err == nil {
		_, err = s.Read()
	}
	_ = s.Close()
	if ctx.Err() == nil {
		l.broke(m, errors.Is(err, io.EOF))
		l.wg.Go(func() { l.dial(ctx, m, linkFirstRetry) })
	}
}
