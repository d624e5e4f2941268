package membersync

import (
	"context"
	"maps"
	"sync"
	"time"

	"github.com/google/uuid"
	"golang.org/x/sync/errgroup"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/splitnotice"
	"github.com/rollcall-fleet/rollcall/internal/util/backoff"
	"github.com/rollcall-fleet/rollcall/internal/util/latest"
)

const (
	noticeDebounceDelay = 20 * time.Millisecond // Snapshots are coalesced for this long.
	noticeRetryDelay    = 5 * time.Second
)

// splitNotices tells each upstream what its service's split means for it, whenever that changes. An upstream cannot read
// the API, and systemd's status and rollcall rolling-restart know only what the upstream knows.
type splitNotices struct {
	send   func(*fleet.Member, fleet.Receipt) error
	latest latest.Value[*registry.Snapshot]
}

// run sends notices until ctx is done. A round ends before the next begins, so each member gets its notices in order.
func (n splitNotices) run(ctx context.Context) {
	var (
		snap      *registry.Snapshot
		retry     <-chan time.Time
		delivered = make(map[uuid.UUID]splitnotice.Notice) // Members without a notice are absent.
	)
	for {
		select {
		case <-ctx.Done():
			return
		case snap = <-n.latest:
		case <-retry:
		}
		retry = nil
		if snap.Knowledge.HasSettled() && !n.sendChanges(ctx, snap, delivered) {
			retry = time.After(noticeRetryDelay)
		}
		if backoff.Sleep(ctx, noticeDebounceDelay) != nil {
			return
		}
	}
}

// sendChanges sends the notices that differ from the delivered ones, which it updates. It reports whether all were sent.
func (n splitNotices) sendChanges(
	ctx context.Context,
	snap *registry.Snapshot,
	delivered map[uuid.UUID]splitnotice.Notice,
) bool {
	due := noticesOf(snap)
	for id, old := range delivered {
		switch _, isKnown := snap.Member(id); {
		case !isKnown:
			delete(delivered, id)
		case due[id] == old:
			delete(due, id)
		case due[id] == splitnotice.Notice{}:
			due[id] = splitnotice.Notice{} // An empty notice withdraws the old one.
		}
	}
	var (
		mu    sync.Mutex // Guards delivered.
		sends errgroup.Group
	)
	sends.SetLimit(maxConcurrentSends)
	for id, notice := range due {
		m, isKnown := snap.Member(id)
		isReachable := isKnown && m.Liveness == fleet.Alive && m.Registered == (fleet.Registered{})
		if !isReachable || ctx.Err() != nil {
			continue
		}
		sends.Go(func() error {
			if err := n.send(m, notice.Receipt()); err != nil {
				return err
			}
			mu.Lock()
			defer mu.Unlock()
			delivered[id] = notice
			return nil
		})
	}
	err := sends.Wait()
	maps.DeleteFunc(delivered, func(_ uuid.UUID, notice splitnotice.Notice) bool { return notice == splitnotice.Notice{} })
	return err == nil
}

// noticesOf returns the notices that are not empty, by the ID of the endpoint.
func noticesOf(snap *registry.Snapshot) map[uuid.UUID]splitnotice.Notice {
	notices := make(map[uuid.UUID]splitnotice.Notice)
	for _, s := range snap.Services {
		if s.Split == nil {
			continue
		}
		for _, ep := range s.Endpoints {
			if need := s.DescribeNeed(ep); need != "" {
				notices[ep.ID] = splitnotice.Notice{Needed: need}
			} else if !ep.Served && s.CauseCode(ep) == client.CauseNoShare {
				notices[ep.ID] = splitnotice.Notice{NoShare: s.Cause(ep)}
			}
		}
	}
	return notices
}
