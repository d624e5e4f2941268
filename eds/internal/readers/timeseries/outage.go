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

	unexplainedCause = "requests fail, while the health checks of all endpoints pass"
)

// outage is an ongoing outage of one service.
type outage struct {
	service  string
	cause    string
	begin    time.Time
	lastBad  time.Time          // The last time that something was wrong.
	requests loadstats.Requests // The requests completed since the outage began.

	// Envoy does not report requests that found no endpoint, so they are estimated from these fields.
	baselineRate  float64       // Requests per second before the outage.
	emptySince    time.Time     // When the service lost its last endpoint. Zero while it has one.
	emptyDuration time.Duration // The total time without endpoints before emptySince.
}

// trackEmpty starts an outage when a service loses its last endpoint, and records when it has one again. If the
// endpoints were removed on purpose, it is only an outage if the service was receiving requests.
func (r *serviceSeries) trackEmpty(s registry.Service, last int, now time.Time) {
	empty := r.state == Down || r.state == Out
	switch o := r.outage; {
	case empty && o == nil && r.everServed:
		since := now
		if !s.OutSince.IsZero() {
			since = s.OutSince
		}
		if o := r.newOutage(s, last, since); r.state == Down || o.baselineRate > 0 {
			o.emptySince, r.outage = since, o
		}
	case o == nil:
	case empty && o.emptySince.IsZero():
		o.emptySince = now
	case !empty && !o.emptySince.IsZero():
		o.emptyDuration, o.emptySince, o.lastBad = o.emptyDuration+now.Sub(o.emptySince), time.Time{}, now
	}
}

func (r *serviceSeries) newOutage(s registry.Service, last int, at time.Time) *outage {
	requests := uint64(0)
	for i := range baselinePoints {
		requests += getPoint(r.done, (last-i+Points)%Points)
	}
	return &outage{
		service:      s.Name,
		cause:        causeOf(s, at),
		begin:        at,
		lastBad:      at,
		baselineRate: float64(requests) / (baselinePoints * Interval).Seconds(),
	}
}

// updateOutage starts or updates the service's outage at the end of a point that started at began. It returns the
// outage once it has ended.
func (r *serviceSeries) updateOutage(s registry.Service, maxFailed float64, last int, began, now time.Time) *outage {
	fails := r.pending.FailsAtLeast(maxFailed)
	if fails && r.outage == nil {
		r.outage = r.newOutage(s, last, began)
	}
	o := r.outage
	if o == nil {
		return nil
	}
	o.requests = o.requests.Plus(r.pending)
	if fails || !o.emptySince.IsZero() {
		o.lastBad = now
	}
	if o.cause == unexplainedCause { // The failing endpoint may only be identified later.
		o.cause = causeOf(s, now)
	}
	if now.Sub(o.lastBad) < recoveryTime {
		return nil
	}
	r.outage = nil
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
	}
	empty := o.emptyDuration
	if !o.emptySince.IsZero() {
		empty += now.Sub(o.emptySince)
	}
	if state != Out {
		missed := o.baselineRate*now.Sub(o.begin).Seconds() - float64(o.requests.Done)
		v.Estimated = uint64(max(0, min(missed, o.baselineRate*empty.Seconds())))
	}
	v.Failed += v.Estimated
	return v
}

// causeOf describes why the endpoints of s are not serving properly.
func causeOf(s registry.Service, now time.Time) string {
	var faulty []*registry.Endpoint
	for _, h := range s.Endpoints {
		if !s.IsOutOnPurpose(h) && (!h.Served || h.IsDown() || h.State == registry.StateLying) {
			faulty = append(faulty, h)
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

// archiveOutage stores a finished outage. The caller must hold mu.
func (f *Store) archiveOutage(o *outage, end, now time.Time) {
	v := o.view(Up, now)
	v.End = end.UTC().Truncate(time.Millisecond)
	past := maps.Clone(f.pastOutages)
	past[v.Begin.Format("2006-01-02T15:04:05.000Z ")+v.Service] = v
	maps.DeleteFunc(past, func(_ string, o client.Outage) bool { return now.Sub(o.End) > outageRetention })
	if keys := slices.Sorted(maps.Keys(past)); len(keys) > maxOutages {
		delete(past, keys[0])
	}
	f.pastOutages = past
	f.SaveOutages(past)
}

// Outages returns the outages that were ongoing at or after since, newest first. An empty service selects all services.
func (f *Store) Outages(service string, since time.Time) []client.Outage {
	f.mu.Lock()
	defer f.mu.Unlock()
	list := []client.Outage{}
	for name, r := range f.series {
		if r.outage != nil && (service == "" || name == service) {
			list = append(list, r.outage.view(r.state, time.Now()))
		}
	}
	for _, o := range f.pastOutages {
		if (service == "" || o.Service == service) && !o.End.Before(since) {
			list = append(list, o)
		}
	}
	slices.SortFunc(list, func(a, b client.Outage) int {
		return cmp.Or(b.Begin.Compare(a.Begin), cmp.Compare(a.Service, b.Service))
	})
	return list
}
