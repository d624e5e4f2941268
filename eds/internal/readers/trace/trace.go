// Package trace exports a trace of each endpoint change to an OpenTelemetry collector, using OTLP/HTTP with JSON. A
// trace runs from the member's gossip message to the acknowledgements of the slowest clients. The package only reads
// Snapshots and acknowledgements, and never delays the EDS server.
package trace

import (
	"context"
	"log/slog"
	"time"

	"github.com/google/uuid"

	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
	"github.com/rollcall-fleet/rollcall/eds/internal/xds/ledger"
	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/util/latest"
	"github.com/rollcall-fleet/rollcall/internal/util/slicediff"
)

const (
	sendEvery  = time.Second
	causeMost  = 10 * time.Second // An older message from a member is not considered the cause of a change.
	rememberIt = 2 * time.Minute  // Longer than it can take to measure a change.
)

// Options configure a Tracer. All are required.
type Options struct {
	Collector Collector
	Self      uuid.UUID // The ID of this EDS server.
	Version   string
	// Returns the changes that clients have acknowledged since the last call.
	Changes func(now time.Time) []ledger.Removal
	Logger  *slog.Logger
}

// Tracer builds and exports traces. Update and Run must each be called from only one goroutine.
type Tracer struct {
	Options
	latest latest.Value[*registry.Snapshot]

	// Owned by Run.
	members []*fleet.Member
	heard   map[uuid.UUID][]time.Time // When each member's recent updates arrived, oldest first.
	failing bool
}

// New returns a Tracer. Call Run to start exporting.
func New(opts Options) *Tracer {
	return &Tracer{Options: opts, latest: latest.New[*registry.Snapshot](), heard: make(map[uuid.UUID][]time.Time)}
}

// Update passes a new Snapshot to Run. It never blocks.
func (t *Tracer) Update(snap *registry.Snapshot) { t.latest.Put(snap) }

// Run exports traces until ctx is done. Traces that the collector does not accept are dropped.
func (t *Tracer) Run(ctx context.Context) {
	tick := time.NewTicker(sendEvery)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case snap := <-t.latest:
			t.follow(snap)
		case now := <-tick.C:
			var spans []span
			for _, c := range t.Changes(now) {
				spans = append(spans, t.spans(c)...)
			}
			t.forget(now)
			if len(spans) == 0 {
				continue
			}
			// A cancelled request says nothing about the collector.
			if err := t.send(ctx, spans); ctx.Err() == nil {
				t.report(err)
			}
		}
	}
}

// logResult logs when the collector starts failing, and when it recovers.
func (t *Tracer) report(err error) {
	switch {
	case err != nil && !t.failing:
		t.Logger.Warn("traces are dropped: check the collector and the variables OTEL_EXPORTER_OTLP_*", "err", err)
	case err == nil && t.failing:
		t.Logger.Info("the collector takes traces again")
	}
	t.failing = err != nil
}

// recordMemberUpdates records when each changed member was updated.
func (t *Tracer) follow(snap *registry.Snapshot) {
	slicediff.Shared(t.members, snap.Members, fleet.CompareIDs, func(was, now *fleet.Member) {
		if now != nil && (was == nil || !was.Since.Equal(now.Since)) {
			t.heard[now.ID] = append(t.heard[now.ID], now.Since)
		}
	})
	t.members = snap.Members
}

func (t *Tracer) forget(now time.Time) {
	for id, times := range t.heard {
		for len(times) > 0 && now.Sub(times[0]) > rememberIt {
			times = times[1:]
		}
		if t.heard[id] = times; len(times) == 0 {
			delete(t.heard, id)
		}
	}
}

// causeTime returns when the first member update that led to c arrived. It returns the zero time if the cause was an
// operator or a health check.
func (t *Tracer) cause(c ledger.Removal) (first time.Time) {
	for _, e := range c.Endpoints {
		var last time.Time
		for _, at := range t.heard[e.ID] {
			if !at.After(c.At) && c.At.Sub(at) < causeMost {
				last = at
			}
		}
		if !last.IsZero() && (first.IsZero() || last.Before(first)) {
			first = last
		}
	}
	return first
}

// spans returns the trace of a change. It has a root span, a child for the time until the change was pushed, and a
// child for each of the slowest clients.
func (t *Tracer) spans(c ledger.Removal) []span {
	heard := t.cause(c)
	start, end := heard, c.At
	if heard.IsZero() {
		start = c.At
	}
	whole := newSpan(newID(16), "", "change of "+c.Service, start, end)
	whole.Attributes = []attribute{text("rollcall.service", c.Service), text("rollcall.endpoints", addresses(c.Endpoints)),
		number("rollcall.clients", c.Clients), number("rollcall.median_ms", int(c.Median.Milliseconds()))}
	var parts []span
	if !heard.IsZero() {
		parts = append(parts, newSpan(whole.Trace, whole.ID, "decide", heard, c.At))
	}
	for _, late := range c.Worst {
		acked := c.At.Add(late.Took)
		part := newSpan(whole.Trace, whole.ID, "acknowledge", c.At, acked)
		part.Attributes = []attribute{text("rollcall.client", late.Node)}
		parts = append(parts, part)
		if acked.After(end) {
			end = acked
		}
	}
	whole.End = nano(end)
	return append(parts, whole)
}
