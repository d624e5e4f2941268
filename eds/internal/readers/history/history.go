package history

import (
	"context"
	"encoding/json"
	"log/slog"
	"sync"
	"time"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
	"github.com/rollcall-fleet/rollcall/eds/internal/xds/ledger"
	"github.com/rollcall-fleet/rollcall/internal/database"
	"github.com/rollcall-fleet/rollcall/internal/util/latest"
	"github.com/rollcall-fleet/rollcall/internal/util/sanitize"
)

const (
	writeEvery = time.Second      // what is new, in one transaction
	writeAgain = 30 * time.Second // all of it, after a write that failed
	maxSlow    = 3                // clients that an exposure names
)

// Options are the parts that a History needs.
type Options struct {
	DB         database.Transactor
	Removals   func(now time.Time) []ledger.Removal // that clients have acknowledged since the last call; nil: unknown
	Unreadable func(kind string)                    // called for each entry that cannot be read
	Logger     *slog.Logger
}

// History follows Snapshots. Update has one caller, Run one owner; any goroutine may call
// List.
type History struct {
	Options
	latest latest.Value[*registry.Snapshot]

	// Owned by Run.
	past    past               // until a Snapshot has settled
	snap    *registry.Snapshot // followed last
	writing <-chan error       // nil: no write is under way
	again   time.Time          // zero: the last write went well; else when to try again

	mu   sync.Mutex
	ring *ring
}

// New returns a History with the entries that are on disk.
func New(opts Options) (*History, error) {
	h := &History{Options: opts, latest: latest.New[*registry.Snapshot]()}
	var err error
	h.ring, h.past, err = load(opts.DB, func(err error) {
		opts.Logger.Warn("ignoring an entry of the history that cannot be read from disk", "err", err)
		opts.Unreadable(Unreadable)
	})
	return h, err
}

// Update hands over a Snapshot. It never blocks.
func (h *History) Update(snap *registry.Snapshot) { h.latest.Put(snap) }

// List returns the entries that q asks for, newest first.
func (h *History) List(q Query) []client.StateChange {
	h.mu.Lock()
	found := h.ring.find(q)
	h.mu.Unlock()
	list := make([]client.StateChange, len(found))
	for i, r := range found {
		_ = json.Unmarshal(r.body, &list[i]) // it was encoded, or read from disk, without an error
	}
	return list
}

// Run follows Snapshots until ctx ends, and writes what is new. A slow disk delays nothing
// but the next write.
func (h *History) Run(ctx context.Context) {
	tick := time.NewTicker(writeEvery)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			if h.writing != nil {
				h.wrote(<-h.writing)
			}
			if h.write(); h.writing != nil {
				h.wrote(<-h.writing)
			}
			return
		case snap := <-h.latest:
			if snap.Settled {
				h.Follow(snap, time.Now())
			}
		case err := <-h.writing:
			h.wrote(err)
		case now := <-tick.C:
			h.expose(now)
			if h.writing == nil && !now.Before(h.again) {
				h.write()
			}
		}
	}
}

// Follow adds what changed since the last Snapshot. Run calls it; without Run it has one
// caller at a time.
func (h *History) Follow(snap *registry.Snapshot, now time.Time) {
	if h.snap == nil {
		h.snap, h.past = h.past.snapshot(snap), nil
	}
	list := changes(h.snap, snap)
	h.snap = snap
	h.mu.Lock()
	defer h.mu.Unlock()
	for i := range list {
		list[i].At = now.UTC().Truncate(time.Millisecond)
		h.ring.add(&list[i])
	}
}

// expose adds for how long clients could still use what was removed.
func (h *History) expose(now time.Time) {
	if h.Removals == nil {
		return
	}
	for _, r := range h.Removals(now) {
		e := &client.Exposure{Clients: r.Clients, MedianMS: r.Median.Milliseconds()}
		for _, late := range r.Worst[:min(len(r.Worst), maxSlow)] {
			e.Worst = append(e.Worst, client.SlowClient{Node: sanitize.Name(late.Node), MS: late.Took.Milliseconds()})
		}
		h.mu.Lock()
		for _, removed := range r.Endpoints {
			h.ring.expose(subject{service: r.Service, endpoint: removed.Addr}, removed.ID, r.At, e)
		}
		h.mu.Unlock()
	}
}

// write starts to write what is new.
func (h *History) write() {
	h.mu.Lock()
	b := h.ring.takeUnsaved()
	h.mu.Unlock()
	if len(b.entries) == 0 && !b.afresh {
		return
	}
	done := make(chan error, 1)
	h.writing = done
	go func() { done <- b.write(h.DB) }()
}

// wrote notes how a write ended. After one that failed all is written again.
func (h *History) wrote(err error) {
	h.writing = nil
	switch {
	case err != nil && h.again.IsZero():
		h.Logger.Warn("the history could not be saved for the next start: check the disk of --data-dir", "err", err)
	case err == nil && !h.again.IsZero():
		h.Logger.Info("the history is saved again")
	}
	if h.again = (time.Time{}); err != nil {
		h.again = time.Now().Add(writeAgain)
		h.mu.Lock()
		defer h.mu.Unlock()
		h.ring.saveAll()
	}
}
