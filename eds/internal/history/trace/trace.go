// Package trace exports a trace of each endpoint change to an OpenTelemetry collector, using OTLP/HTTP. A
// trace runs from the member's gossip message to the acknowledgements of the slowest clients. The package only reads
// Snapshots and acknowledgements, and never delays the EDS server.
package trace

import (
	"context"
	"log/slog"
	"net/http"
	"time"

	"github.com/google/uuid"

	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
	"github.com/rollcall-fleet/rollcall/eds/internal/xds/ledger"
	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/config/reload"
	"github.com/rollcall-fleet/rollcall/internal/util/cmpx"
	"github.com/rollcall-fleet/rollcall/internal/util/latest"
	"github.com/rollcall-fleet/rollcall/internal/util/slicediff"
)

const (
	sendInterval = time.Second
	maxCauseAge  = 10 * time.Second // An older message from a member is not considered the cause of a change.
	// How long the arrival times of updates are kept. A trace is only built once clients have acknowledged the change,
	// which the ledger waits up to a minute for.
	updateRetention = 2 * time.Minute
)

// Options configure a Tracer. All are required.
type Options struct {
	Collector Collector
	Files     *reload.Watcher // Reloads the collector's TLS files.
	Self      uuid.UUID       // The ID of this EDS server.
	Version   string
	// Returns the changes that clients have acknowledged since the last call. Despite the name of its type, a change
	// may add, modify or remove endpoints. Its At field is when it was pushed to the clients.
	Changes func(now time.Time) []ledger.Removal
	Logger  *slog.Logger
}

// Tracer builds and exports traces. Update and Run must each be called from only one goroutine.
type Tracer struct {
	Options
	client *reload.Value[*http.Client]
	latest latest.Value[*registry.Snapshot]

	// Owned by Run.
	members       []*fleet.Member
	memberUpdates map[uuid.UUID][]time.Time // When each member's recent updates arrived, oldest first.
	failing       bool
}

// New returns a Tracer. Call Run to start exporting.
func New(opts Options) *Tracer {
	return &Tracer{
		Options:       opts,
		client:        opts.Collector.watchClient(opts.Files),
		latest:        latest.New[*registry.Snapshot](),
		memberUpdates: make(map[uuid.UUID][]time.Time),
	}
}

// Update passes a new Snapshot to Run. It never blocks.
func (t *Tracer) Update(snap *registry.Snapshot) { t.latest.Put(snap) }

// Run exports traces until ctx is done. Traces that the collector does not accept are dropped.
func (t *Tracer) Run(ctx context.Context) {
	tick := time.NewTicker(sendInterval)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case snap := <-t.latest:
			t.recordMemberUpdates(snap)
		case now := <-tick.C:
			var spans []span
			for _, change := range t.Changes(now) {
				spans = append(spans, t.spans(change)...)
			}
			t.expireUpdates(now)
			if len(spans) == 0 {
				continue
			}
			// A cancelled request says nothing about the collector.
			if err := t.send(ctx, spans); ctx.Err() == nil {
				t.logResult(err)
			}
		}
	}
}

// logResult logs when the collector starts failing, and when it recovers.
func (t *Tracer) logResult(err error) {
	switch {
	case err != nil && !t.failing:
		t.Logger.Warn("traces are dropped: check the collector and the variables OTEL_EXPORTER_OTLP_*", "err", err)
	case err == nil && t.failing:
		t.Logger.Info("the collector is accepting traces again")
	}
	t.failing = err != nil
}

// recordMemberUpdates records when the update of each changed member arrived, which is the member's Since field.
func (t *Tracer) recordMemberUpdates(snap *registry.Snapshot) {
	slicediff.SortedPointers(t.members, snap.Members, fleet.CompareIDs, func(previous, current *fleet.Member) {
		if current != nil && (previous == nil || !previous.Since.Equal(current.Since)) {
			t.memberUpdates[current.ID] = append(t.memberUpdates[current.ID], current.Since)
		}
	})
	t.members = snap.Members
}

func (t *Tracer) expireUpdates(now time.Time) {
	for id, times := range t.memberUpdates {
		for len(times) > 0 && now.Sub(times[0]) > updateRetention {
			times = times[1:]
		}
		t.memberUpdates[id] = times
		if len(times) == 0 {
			delete(t.memberUpdates, id)
		}
	}
}

// causeTime returns when the member update that led to a change arrived. Each endpoint's cause is its latest update
// before the push, and the earliest of those causes is returned. The result is the zero time if no member sent an
// update, because the cause was an operator or a health check.
func (t *Tracer) causeTime(change ledger.Removal) (earliest time.Time) {
	for _, e := range change.Endpoints {
		var latestUpdate time.Time
		for _, at := range t.memberUpdates[e.ID] {
			if !at.After(change.At) && change.At.Sub(at) < maxCauseAge {
				latestUpdate = at
			}
		}
		earliest = cmpx.EarlierNonZero(earliest, latestUpdate)
	}
	return earliest
}

// spans returns the trace of a change. The root span has these children:
//   - "decide", from the arrival of the member's update until this server pushed the change to its clients
//   - "acknowledge", one for each of the slowest clients, from the push until that client's ACK
func (t *Tracer) spans(change ledger.Removal) []span {
	causedAt := t.causeTime(change)
	start, end := causedAt, change.At
	if causedAt.IsZero() {
		start = change.At
	}
	root := newSpan(newID(16), "", "change of "+change.Service, start, end)
	root.Attributes = []attribute{stringAttribute("rollcall.service", change.Service),
		stringAttribute("rollcall.endpoints", formatAddresses(change.Endpoints)),
		intAttribute("rollcall.clients", change.Clients),
		intAttribute("rollcall.median_ms", int(change.Median.Milliseconds()))}
	var children []span
	if !causedAt.IsZero() {
		children = append(children, newSpan(root.Trace, root.ID, "decide", causedAt, change.At))
	}
	for _, slow := range change.Worst {
		acked := change.At.Add(slow.Took)
		child := newSpan(root.Trace, root.ID, "acknowledge", change.At, acked)
		child.Attributes = []attribute{stringAttribute("rollcall.client", slow.Node)}
		children = append(children, child)
		if acked.After(end) {
			end = acked
		}
	}
	root.End = unixNanoString(end)
	return append(children, root)
}
