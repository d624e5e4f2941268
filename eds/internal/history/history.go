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
	writeInterval   = time.Second      // New entries are written in one transaction per interval.
	writeRetryDelay = 30 * time.Second // After a failed write, everything is rewritten after this delay.
	maxSlowClients  = 3                // The most slow clients that are listed for one removal.
)

// Options provide the dependencies of a History.
type Options struct {
	DB database.Transactor
	// Returns the removals that clients have acknowledged since the last call. Optional.
	Removals func(now time.Time) []ledger.Removal
	// Returns the entries about Envoys since the last call. Optional.
	EnvoyChanges func() []client.StateChange
	Absences     Absences          // Optional.
	Unreadable   func(kind string) // Called for each stored entry that cannot be read.
	Logger       *slog.Logger
}

// History records the differences between successive Snapshots as entries. It keeps them in a bounded buffer in memory,
// and saves them to disk in the background. An entry for a removed endpoint later gains an exposure, which says how
// long xDS clients took to acknowledge the removal.
//
// List is safe for concurrent use. Update and Run must each be called from only one goroutine.
type History struct {
	Options
	latest latest.Value[*registry.Snapshot]

	// Owned by Run.
	// The state from before the restart, kept until the server has finished discovering the fleet.
	restored  lastEntries
	snap      *registry.Snapshot // The last Snapshot that was recorded.
	absent    openAbsences
	writeDone <-chan error // Nil unless a write is in progress.
	retryAt   time.Time    // When to retry after a failed write. Zero if the last write succeeded.

	mu   sync.Mutex
	ring *ring
}

// New returns a History with the entries that are on disk.
func New(opts Options) (*History, error) {
	h := &History{Options: opts, latest: latest.New[*registry.Snapshot]()}
	var err error
	h.ring, h.restored, err = load(opts.DB, func(err error) {
		opts.Logger.Warn("ignoring an entry of the history that cannot be read from disk", "err", err)
		opts.Unreadable(Unreadable)
	})
	h.absent = h.restored.openAbsences()
	return h, err
}

// Update passes a new Snapshot to Run. It never blocks.
func (h *History) Update(snap *registry.Snapshot) { h.latest.Put(snap) }

// List returns the entries that match q, newest first.
func (h *History) List(q Query) []client.StateChange {
	h.mu.Lock()
	found := h.ring.find(q)
	h.mu.Unlock()
	list := make([]client.StateChange, len(found))
	for i, r := range found {
		e := &list[i]
		_ = json.Unmarshal(r.body, e) // The body has already been encoded or decoded successfully.
		if e.Kind == KindEndpoint {
			e.Condition = registry.ConditionOf(e.State, e.Served, e.CauseCode, e.Failing != "")
		}
	}
	return list
}

// Run records Snapshots and saves new entries until ctx is done. A slow disk only delays the next write.
func (h *History) Run(ctx context.Context) {
	tick := time.NewTicker(writeInterval)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			if h.writeDone != nil {
				h.finishWrite(<-h.writeDone)
			}
			// Save the remaining entries before shutting down.
			h.recordEnvoyChanges()
			if h.startWrite(); h.writeDone != nil {
				h.finishWrite(<-h.writeDone)
			}
			return
		case snap := <-h.latest:
			if snap.Knowledge.HasSettled() {
				h.Record(snap, time.Now())
			}
		case err := <-h.writeDone:
			h.finishWrite(err)
		case now := <-tick.C:
			h.recordExposures(now)
			h.recordAbsences(now)
			h.recordEnvoyChanges()
			if h.writeDone == nil && !now.Before(h.retryAt) {
				h.startWrite()
			}
		}
	}
}

// Record adds entries for what changed since the last Snapshot. Run calls it. It must not be called concurrently.
func (h *History) Record(snap *registry.Snapshot, now time.Time) {
	// The first Snapshot is compared with the state from before the restart.
	if h.snap == nil {
		h.snap, h.restored = h.restored.snapshot(snap), nil
	}
	list := diffSnapshots(h.snap, snap)
	h.snap = snap
	h.mu.Lock()
	defer h.mu.Unlock()
	for i := range list {
		list[i].At = now.UTC().Truncate(time.Millisecond)
		h.ring.add(&list[i])
	}
}

func (h *History) recordEnvoyChanges() {
	if h.EnvoyChanges != nil {
		h.addDated(h.EnvoyChanges())
	}
}

func (h *History) recordAbsences(now time.Time) {
	if h.Absences != nil {
		h.addDated(h.absent.update(now, h.Absences))
	}
}

// addDated adds entries that already have their time.
func (h *History) addDated(changes []client.StateChange) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, change := range changes {
		change.At = change.At.UTC().Truncate(time.Millisecond)
		h.ring.add(&change)
	}
}

// recordExposures adds to each removal's entry its exposure, which is how long clients could still use the endpoint.
func (h *History) recordExposures(now time.Time) {
	if h.Removals == nil {
		return
	}
	for _, r := range h.Removals(now) {
		e := &client.Exposure{Clients: r.Clients, MedianMS: r.Median.Milliseconds()}
		for _, slow := range r.Worst[:min(len(r.Worst), maxSlowClients)] {
			e.Worst = append(e.Worst, client.SlowClient{Node: sanitize.Name(slow.Node), MS: slow.Took.Milliseconds()})
		}
		h.mu.Lock()
		for _, removed := range r.Endpoints {
			h.ring.attachExposure(subject{service: r.Service, endpoint: removed.Addr}, removed.ID, r.At, e)
		}
		h.mu.Unlock()
	}
}

// startWrite saves the unsaved entries in the background.
func (h *History) startWrite() {
	h.mu.Lock()
	b := h.ring.takeUnsaved()
	h.mu.Unlock()
	if len(b.entries) == 0 && !b.replaceAll {
		return
	}
	done := make(chan error, 1)
	h.writeDone = done
	go func() { done <- b.write(h.DB) }()
}

// finishWrite handles the result of a write. After a failure, everything is scheduled to be rewritten.
func (h *History) finishWrite(err error) {
	h.writeDone = nil
	switch {
	case err != nil && h.retryAt.IsZero():
		h.Logger.Warn("the history could not be saved for the next start: check the disk of --data-dir", "err", err)
	case err == nil && !h.retryAt.IsZero():
		h.Logger.Info("saving the history has recovered")
	}
	h.retryAt = time.Time{}
	if err != nil {
		h.retryAt = time.Now().Add(writeRetryDelay)
		h.mu.Lock()
		defer h.mu.Unlock()
		h.ring.markAllUnsaved()
	}
}
