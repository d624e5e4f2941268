package timeseries

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/eds/internal/loadstats"
	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
)

const (
	// An outage ends after this long without trouble. Earlier failures belong to the same outage.
	recoveryTime = 30 * time.Second
	// The number of points before an outage from which the normal request rate is estimated.
	baselinePoints = 6

	outageRetention = 24 * time.Hour // How long a finished outage is kept.
	maxOutages      = 1000

	hangCause        = "requests get no answer, while the health checks pass"
	unexplainedCause = "requests fail, while the health checks of all endpoints pass"
)

// outage is an ongoing outage of one service. It starts when the service loses its last endpoint, hangs or fails too
// many of its requests, and ends after recoveryTime without any of these.
//
// Outages are updated once per point, which is one ten-second sample of the service's time series. Throughout this
// file, lastIndex is the ring buffer index of the latest point.
type outage struct {
	service     string
	cause       string
	begin       time.Time
	lastBad     time.Time          // The last time that something was wrong.
	archivedEnd time.Time          // The value of lastBad when archiveEarly last stored the outage.
	requests    loadstats.Requests // The requests completed since the outage began.
	// Whether the service had no endpoint at some time, or all attempts of some point failed.
	wasTotal bool
	// Whether the outage began because the last endpoint was removed on purpose, and no endpoint has returned since.
	mayBeRetirement bool
	isDeliberate    bool // It began because the last endpoint was removed on purpose.
	// It is deliberate, and the service had no requests. It is neither listed nor stored, unless a caller gets an error.
	isUnnoticed bool

	// Envoy does not report requests that found no endpoint, so they are estimated from these fields.
	baselineRate  float64       // Requests per second before the outage.
	emptySince    time.Time     // When the service lost its last endpoint. Zero while it has one.
	emptyDuration time.Duration // The total time without endpoints before emptySince.
}

// isUnrelatedTo reports whether a service that had recovered from o is now in another outage. That is so if only one of the
// two is deliberate, because a crash must not be blamed on an operator, nor the reverse.
func (o *outage) isUnrelatedTo(state State) bool {
	if o.isUnnoticed && state == Down {
		return true
	}
	hasRecovered := o.emptySince.IsZero()
	return hasRecovered && (state == Down || state == Out) && o.isDeliberate != (state == Out)
}

// trackEmpty starts an outage when a service loses its last endpoint, and records when it has one again. It
// reports whether the service has just got an endpoint again.
func (series *serviceSeries) trackEmpty(s registry.Service, lastIndex int, now time.Time) (hasRecovered bool) {
	empty := series.state == Down || series.state == Out
	switch o := series.outage; {
	case empty && o == nil && series.everServed:
		since := now
		if !s.OutSince.IsZero() {
			since = s.OutSince
		}
		o = series.newOutage(s, lastIndex, since)
		o.emptySince = since
		o.wasTotal = true
		o.isDeliberate = series.state == Out
		o.mayBeRetirement = o.isDeliberate
		o.isUnnoticed = o.isDeliberate && o.baselineRate == 0
		series.outage = o
	case o == nil:
	case empty && o.emptySince.IsZero():
		o.emptySince = now
		o.wasTotal = true
	case !empty && !o.emptySince.IsZero():
		o.emptyDuration += now.Sub(o.emptySince)
		o.emptySince = time.Time{}
		o.lastBad = now
		o.mayBeRetirement = false
		return true
	}
	return false
}

func (series *serviceSeries) newOutage(s registry.Service, lastIndex int, at time.Time) *outage {
	requests := uint64(0)
	for i := range baselinePoints {
		requests += getPoint(series.done, (lastIndex-i+Points)%Points)
	}
	return &outage{
		service:      s.Name,
		cause:        causeOf(s, at),
		begin:        at,
		lastBad:      at,
		baselineRate: float64(requests) / (baselinePoints * Interval).Seconds(),
	}
}

// callerView is what the Envoys have reported about a service's callers at the end of a point.
type callerView struct {
	hasErrors    bool
	hangingSince time.Time // Zero unless they get no answer.
}

// updateOutage starts or updates the service's outage at the end of a point. The last two arguments are the start and
// the end of that point. It returns the outage once it has ended.
func (series *serviceSeries) updateOutage(
	s registry.Service,
	callers callerView,
	maxFailed float64,
	lastIndex int,
	began, now time.Time,
) *outage {
	fails := series.pending.FailsAtLeast(maxFailed)
	hangs := !callers.hangingSince.IsZero()
	switch isNew := series.outage == nil || series.outage.isUnnoticed; {
	case isNew && hangs:
		series.outage = series.newOutage(s, lastIndex, callers.hangingSince)
	case isNew && fails:
		series.outage = series.newOutage(s, lastIndex, began)
	}
	o := series.outage
	if o == nil {
		return nil
	}
	o.requests = o.requests.Plus(series.pending)
	o.isUnnoticed = o.isUnnoticed && !callers.hasErrors
	if hangs || series.pending.FailsAtLeast(1) {
		o.wasTotal = true
	}
	if hangs || fails || !o.emptySince.IsZero() {
		o.lastBad = now
	}
	if o.cause == unexplainedCause { // The failing endpoint may only be identified later.
		o.cause = causeOf(s, now)
	}
	if o.cause == unexplainedCause && hangs {
		o.cause = hangCause
	}
	if now.Sub(o.lastBad) < recoveryTime {
		return nil
	}
	series.outage = nil
	return o
}

// view returns o in the API's format. If all endpoints were removed on purpose, it estimates no lost requests until new
// endpoints appear.
func (o *outage) view(state State, now time.Time) client.Outage {
	v := client.Outage{
		Service: o.service,
		Begin:   o.begin.UTC().Truncate(time.Millisecond),
		Cause:   o.cause,
		Failed:  o.requests.Failed,
		Partial: !o.wasTotal,
	}
	emptyFor := o.emptyDuration
	if !o.emptySince.IsZero() {
		emptyFor += now.Sub(o.emptySince)
	}
	if state != Out {
		// The lost requests are those that are missing compared with the normal rate, but no more than would have
		// arrived while the service had no endpoint.
		shortfall := o.baselineRate*now.Sub(o.begin).Seconds() - float64(o.requests.Done)
		v.Estimated = uint64(max(0, min(shortfall, o.baselineRate*emptyFor.Seconds())))
	}
	v.Failed += v.Estimated
	return v
}

// causeOf describes why the endpoints of s are not serving properly.
func causeOf(s registry.Service, now time.Time) string {
	var faulty []*registry.Endpoint
	for _, e := range s.Endpoints {
		if s.IsOutOnPurpose(e) {
			continue
		}
		if !e.Served || e.IsDown() || e.State == registry.StateLying {
			faulty = append(faulty, e)
		}
	}
	faulty = append(faulty, unreplacedEndpoints(s, now)...)
	if len(faulty) == 0 && s.Last != nil {
		faulty = append(faulty, s.Last)
	}
	if len(faulty) == 0 {
		return unexplainedCause
	}
	cause := fmt.Sprintf("%s: %s", faulty[0].Addr, s.Cause(faulty[0]))
	if more := len(faulty) - 1; more > 0 {
		cause += fmt.Sprintf("; and %d more", more)
	}
	return cause
}

// archiveOutage stores an outage of a service that is in the given state, in place of any earlier version of it. The caller must
// hold mu.
func (store *Store) archiveOutage(o *outage, state State, end, now time.Time) {
	if o.isUnnoticed {
		return
	}
	v := o.view(state, now)
	v.End = end.UTC().Truncate(time.Millisecond)
	// The keys sort by time, so the first one belongs to the oldest outage.
	store.pastOutages[v.Begin.Format("2006-01-02T15:04:05.000Z ")+v.Service] = v
	store.hasUnsavedOutages = true
}

// saveOutages drops the oldest outages and saves the rest, if any was archived since the last call. The caller must hold mu.
func (store *Store) saveOutages(now time.Time) {
	if !store.hasUnsavedOutages {
		return
	}
	store.hasUnsavedOutages = false
	maps.DeleteFunc(store.pastOutages, func(_ string, o client.Outage) bool { return now.Sub(o.End) > outageRetention })
	keys := slices.Sorted(maps.Keys(store.pastOutages))
	for _, key := range keys[:max(0, len(keys)-maxOutages)] {
		delete(store.pastOutages, key)
	}
	store.SaveOutages(maps.Clone(store.pastOutages))
}

// archiveEarly stores a service's outage that seems to be over, so that a restart of this server within recoveryTime does not
// lose it. The caller must hold mu.
func (store *Store) archiveEarly(series *serviceSeries, now time.Time) {
	if o := series.outage; !o.isUnnoticed && !o.archivedEnd.Equal(o.lastBad) {
		o.archivedEnd = o.lastBad
		store.archiveOutage(o, series.state, o.lastBad, now)
	}
}

// isOngoing reports whether an archived outage has not ended yet. The caller must hold mu.
func (store *Store) isOngoing(archived client.Outage) bool {
	series := store.series[archived.Service]
	return series != nil && series.outage != nil && series.outage.begin.Truncate(time.Millisecond).Equal(archived.Begin)
}

// Outages returns the outages that were ongoing at or after the given time, newest first. An empty service selects all
// services.
func (store *Store) Outages(service string, since time.Time) []client.Outage {
	store.mu.Lock()
	defer store.mu.Unlock()
	list := []client.Outage{}
	for name, series := range store.series {
		if series.outage != nil && !series.outage.isUnnoticed && (service == "" || name == service) {
			list = append(list, series.outage.view(series.state, time.Now()))
		}
	}
	for _, o := range store.pastOutages {
		if (service == "" || o.Service == service) && !o.End.Before(since) && !store.isOngoing(o) {
			list = append(list, o)
		}
	}
	slices.SortFunc(list, func(a, b client.Outage) int {
		return cmp.Or(b.Begin.Compare(a.Begin), cmp.Compare(a.Service, b.Service))
	})
	return list
}
