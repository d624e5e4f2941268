package events

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/google/uuid"

	"github.com/rollcall-fleet/rollcall/eds/internal/override"
	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
	"github.com/rollcall-fleet/rollcall/eds/internal/xds/ledger"
	"github.com/rollcall-fleet/rollcall/internal/util/latest"
)

// DefaultMaxReaders is the default limit on concurrent readers.
const DefaultMaxReaders = 256

// The limits of a Hub.
const (
	RingSize           = 4096        // The number of events kept for slow or reconnecting readers.
	maxBatch           = 256         // The most events that one Take returns.
	clientPollInterval = time.Second // How often the list of xDS clients is compared.
)

// The errors that Subscribe and Take return.
var (
	ErrFull   = errors.New("too many readers of events")
	ErrClosed = errors.New("the server is stopping")
	ErrSlow   = errors.New("the reader was too slow")
)

// Options provide the data sources of a Hub.
type Options struct {
	// Returns the active overrides, sorted by key, and their revision.
	Overrides func() ([]override.Override, uint64)
	// Returns the latest record of an override. After a removal that is its tombstone, which says who removed it.
	NewestOverride func(override.Key) override.Override
	// Returns the connected xDS clients and the revision of that list. The argument is the revision that the caller
	// already has.
	Clients func(known uint64) ([]ledger.Client, uint64)

	Rollouts Rollouts

	MaxReaders int // Zero means DefaultMaxReaders.
}

// Hub turns state changes into events and delivers them to readers, which are the subscribers of the HTTP API's event
// stream. Run compares each Snapshot with the previous one, and appends the differences to a ring buffer. Each Reader
// keeps its own position in that ring. Progress events, which say how many xDS clients have acknowledged a change,
// bypass the ring because only the latest one per service matters.
//
// A Hub is safe for concurrent use, except that Run and Update must each have one caller at a time.
type Hub struct {
	Options
	epoch  string // A random prefix of each event ID, so that IDs from other processes are not accepted.
	latest latest.Value[*registry.Snapshot]
	done   chan struct{} // Closed by Close.

	// Owned by Run.
	snap              *registry.Snapshot
	overrides         []override.Override
	overridesRevision uint64
	clients           []ledger.Client
	clientsRevision   uint64
	rollouts          rolloutTracker

	mu              sync.Mutex // Guards the fields below.
	ring            []Event    // Event n is at index (n-1) % RingSize.
	lastEventNumber uint64     // The sequence number of the latest event. The first is 1.
	progress        progressBoard
	readers         map[*Reader]struct{}
	closed          bool
}

// New returns a Hub without events.
func New(opts Options) *Hub {
	return &Hub{
		Options: opts,
		epoch:   strings.ReplaceAll(uuid.NewString(), "-", "")[:16],
		latest:  latest.New[*registry.Snapshot](),
		done:    make(chan struct{}),
		snap:    &registry.Snapshot{},
		readers: make(map[*Reader]struct{}),
	}
}

// Update passes a new Snapshot to Run. It never blocks.
func (h *Hub) Update(snap *registry.Snapshot) {
	h.latest.Put(snap)
}

// Run generates events until ctx is done.
func (h *Hub) Run(ctx context.Context) {
	defer h.Close()
	tick := time.NewTicker(clientPollInterval)
	defer tick.Stop()
	progressTick := time.NewTicker(progressInterval)
	defer progressTick.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case snap := <-h.latest:
			h.add(append(h.takeOverrideChanges(), diffSnapshots(h.snap, snap)...))
			h.snap = snap
		case <-tick.C:
			h.pollClients()
		case <-progressTick.C:
			h.pollProgress()
		}
	}
}

// pollClients adds events for xDS clients that connected, left or rejected a response. There are very many just after
// startup. If there is no reader, such a burst is dropped so that it does not evict other events.
func (h *Hub) pollClients() {
	list, revision := h.Clients(h.clientsRevision)
	if revision == h.clientsRevision {
		return
	}
	slices.SortFunc(list, func(a, b ledger.Client) int { return compareClients(&a, &b) })
	pending := diffClients(h.clients, list)
	h.clients, h.clientsRevision = list, revision
	if len(pending) <= RingSize/4 || h.Readers() > 0 {
		h.add(pending)
	}
}

// takeOverrideChanges lists the overrides that changed since the last call, and remembers the current ones for the next
// call.
func (h *Hub) takeOverrideChanges() []pendingEvent {
	list, revision := h.Overrides()
	if revision == h.overridesRevision {
		return nil
	}
	pending := diffOverrides(h.overrides, list, time.Now(), h.NewestOverride)
	h.overrides, h.overridesRevision = list, revision
	return pending
}

// Readers returns how many readers are connected.
func (h *Hub) Readers() int {
	h.mu.Lock()
	defer h.mu.Unlock()
	return len(h.readers)
}

// add encodes and numbers the events, and appends them to the ring.
func (h *Hub) add(pending []pendingEvent) {
	if len(pending) == 0 {
		return
	}
	encoded := make([]Event, len(pending))
	for i, event := range pending {
		data, err := json.Marshal(event.data)
		if err != nil { // Structs of plain values always encode.
			data = []byte("{}")
		}
		encoded[i] = Event{Kind: event.kind, Data: data}
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, e := range encoded {
		h.lastEventNumber++
		e.ID = h.id(h.lastEventNumber)
		if len(h.ring) < RingSize {
			h.ring = append(h.ring, e)
		} else {
			h.ring[(h.lastEventNumber-1)%RingSize] = e
		}
	}
	for r := range h.readers {
		r.wake()
	}
}

func (h *Hub) id(n uint64) string { return fmt.Sprintf("%s-%d", h.epoch, n) }

// parseID returns the sequence number in id, if id comes from this Hub and the events after it are still in the ring.
func (h *Hub) parseID(id string) (uint64, bool) {
	epoch, number, _ := strings.Cut(id, "-")
	n, err := strconv.ParseUint(number, 10, 64)
	isInRing := n <= h.lastEventNumber && n+uint64(len(h.ring)) >= h.lastEventNumber
	if err != nil || epoch != h.epoch || !isInRing {
		return 0, false
	}
	return n, true
}

// Subscribe returns a Reader that starts after the event lastID, or with new events if lastID is "". If that event is
// no longer known, the first event is Reset. The error is ErrFull or ErrClosed.
func (h *Hub) Subscribe(lastID string) (*Reader, error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	switch {
	case h.closed:
		return nil, ErrClosed
	case len(h.readers) >= cmp.Or(h.MaxReaders, DefaultMaxReaders):
		return nil, ErrFull
	}
	r := &Reader{hub: h, lastEvent: h.lastEventNumber, more: latest.NewSignal()}
	if len(h.progress.entries) > 0 {
		r.wake()
	}
	if lastID != "" {
		n, known := h.parseID(lastID)
		r.needsReset = !known
		if known {
			r.lastEvent = n
		}
		r.wake()
	}
	h.readers[r] = struct{}{}
	return r, nil
}

// Close stops all readers. Later calls to Subscribe fail.
func (h *Hub) Close() {
	h.mu.Lock()
	defer h.mu.Unlock()
	if !h.closed {
		h.closed = true
		close(h.done)
	}
}

// Reader is one subscriber's position in the Hub's ring. It has no queue of its own, so a slow Reader does not delay
// others. It is not safe for concurrent use.
type Reader struct {
	hub  *Hub
	more latest.Signal

	// Guarded by hub.mu.
	lastEvent    uint64 // The sequence number of the last event taken.
	lastProgress uint64 // The sequence number of the last progress entry taken.
	needsReset   bool
}

// More returns a channel that receives when Take may have events.
func (r *Reader) More() <-chan struct{} { return r.more }

// Done returns a channel that is closed when the Hub is closed.
func (r *Reader) Done() <-chan struct{} { return r.hub.done }

// Take returns the next events, at most 256; if there are more, More receives again. It
// returns ErrSlow if the next event is no longer in the ring.
func (r *Reader) Take() ([]Event, error) {
	h := r.hub
	h.mu.Lock()
	defer h.mu.Unlock()
	if r.needsReset {
		r.needsReset = false
		r.wake()
		return []Event{{ID: h.id(r.lastEvent), Kind: Reset, Data: []byte("{}")}}, nil
	}
	behind := h.lastEventNumber - r.lastEvent
	if behind > uint64(len(h.ring)) {
		return nil, ErrSlow
	}
	taken := make([]Event, min(behind, maxBatch))
	for i := range taken {
		taken[i] = h.ring[r.lastEvent%RingSize]
		r.lastEvent++
	}
	var progress []Event
	progress, r.lastProgress = h.progress.eventsAfter(r.lastProgress, maxBatch-len(taken))
	if taken = append(taken, progress...); len(taken) == maxBatch {
		r.wake()
	}
	return taken, nil
}

// Close removes r from the Hub.
func (r *Reader) Close() {
	r.hub.mu.Lock()
	defer r.hub.mu.Unlock()
	delete(r.hub.readers, r)
}

func (r *Reader) wake() {
	r.more.Set()
}
