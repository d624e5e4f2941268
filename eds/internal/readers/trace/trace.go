// Package trace sends a trace of each change to an OpenTelemetry collector, as OTLP over HTTP in
// JSON: from the message of the member to the acknowledgements of the slowest clients. It follows
// Snapshots and reads what clients have acknowledged; nothing waits for it.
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
	causeMost  = 10 * time.Second // an older message of a member is not what changed its endpoint
	rememberIt = 2 * time.Minute  // longer than a change is measured
)

// Options are the parts of a Tracer; all are required.
type Options struct {
	Collector Collector
	Self      uuid.UUID // this server
	Version   string
	Changes   func(now time.Time) []ledger.Removal // that clients have acknowledged since the last call
	Logger    *slog.Logger
}

// Tracer follows Snapshots. Update has one caller, Run one owner.
type Tracer struct {
	Options
	latest latest.Value[*registry.Snapshot]

	// Owned by Run.
	members []*fleet.Member
	heard   map[uuid.UUID][]time.Time // when messages of members that changed lately have come, oldest first
	failing bool
}

// New returns a Tracer that sends nothing before Run.
func New(opts Options) *Tracer {
	return &Tracer{Options: opts, latest: latest.New[*registry.Snapshot](), heard: make(map[uuid.UUID][]time.Time)}
}

// Update hands over a Snapshot. It never blocks.
func (t *Tracer) Update(snap *registry.Snapshot) { t.latest.Put(snap) }

// Run sends traces until ctx ends. Those that the collector does not take are dropped.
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
			if err := t.send(ctx, spans); ctx.Err() == nil { // else the collector may be well
				t.report(err)
			}
		}
	}
}

// report logs when the collector stops taking traces, and when it takes them again.
func (t *Tracer) report(err error) {
	switch {
	case err != nil && !t.failing:
		t.Logger.Warn("traces are dropped: check the collector and the variables OTEL_EXPORTER_OTLP_*", "err", err)
	case err == nil && t.failing:
		t.Logger.Info("the collector takes traces again")
	}
	t.failing = err != nil
}

// follow notes when members have changed.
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

// cause returns when the first message came that led to c; zero if it was none, but an operator or a
// health check.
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

// spans returns the trace of a change: a span for all of it, and as its parts the time until it was
// sent, and that of each of the slowest clients.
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
