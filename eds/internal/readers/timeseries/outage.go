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
	fineFor = 30 * time.Second
	// The number of points before an outage from which the normal request rate is estimated.
	before = 6

	keptFor  = 24 * time.Hour // How long a finished outage is kept.
	keptMost = 1000

	unexplained = "requests fail, while the health checks of all endpoints pass"
)

// outage is an ongoing outage of one service.
type outage struct {
	service string
	cause   string
	begin   time.Time
	bad     time.Time          // The last time that something was wrong.
	ended   loadstats.Requests // The requests completed since the outage began.

	// Envoy does not report requests that found no endpoint, so they are estimated from these fields.
	usual float64       // Requests per second before the outage.
	since time.Time     // When the service lost its last endpoint. Zero while it has one.
	empty time.Duration // The total time without endpoints before emptySince.
}

// trackEmpty starts an outage when a service loses its last endpoint, and records when it has one again. If the
// endpoints were removed on purpose, it is only an outage if the service was receiving requests.
func (r *row) notice(s registry.Service, last int, now time.Time) {
	empty := r.state == Down || r.state == Out
	switch o := r.outage; {
	case empty && o == nil && r.served:
		since := now
		if !s.OutSince.IsZero() {
			since = s.OutSince
		}
		if o := r.begin(s, last, since); r.state == Down || o.usual > 0 {
			o.since, r.outage = since, o
		}
	case o == nil:
	case empty && o.since.IsZero():
		o.since = now
	case !empty && !o.since.IsZero():
		o.empty, o.since, o.bad = o.empty+now.Sub(o.since), time.Time{}, now
	}
}

func (r *row) begin(s registry.Service, last int, at time.Time) *outage {
	requests := uint64(0)
	for i := range before {
		requests += get(r.done, (last-i+Points)%Points)
	}
	return &outage{service: s.Name, cause: causeOf(s, at), begin: at, bad: at, usual: float64(requests) / (before * Every).Seconds()}
}

// updateOutage starts or updates the service's outage at the end of a point that started at began. It returns the
// outage once it has ended.
func (r *row) watch(s registry.Service, maxFailed float64, last int, began, now time.Time) *outage {
	fails := r.fresh.FailsAtLeast(maxFailed)
	if fails && r.outage == nil {
		r.outage = r.begin(s, last, began)
	}
	o := r.outage
	if o == nil {
		return nil
	}
	o.ended = o.ended.Plus(r.fresh)
	if fails || !o.since.IsZero() {
		o.bad = now
	}
	if o.cause == unexplained { // The failing endpoint may only be identified later.
		o.cause = causeOf(s, now)
	}
	if now.Sub(o.bad) < fineFor {
		return nil
	}
	r.outage = nil
	return o
}

// view returns o in the API's format. If all endpoints were removed on purpose, it estimates no lost requests until new
// endpoints appear, because the callers may have been stopped too.
func (o *outage) view(state State, now time.Time) client.Outage {
	v := client.Outage{Service: o.service, Begin: o.begin.UTC().Truncate(time.Millisecond), Cause: o.cause, Failed: o.ended.Failed}
	empty := o.empty
	if !o.since.IsZero() {
		empty += now.Sub(o.since)
	}
	if state != Out {
		missed := o.usual*now.Sub(o.begin).Seconds() - float64(o.ended.Done)
		v.Estimated = uint64(max(0, min(missed, o.usual*empty.Seconds())))
	}
	v.Failed += v.Estimated
	return v
}

// causeOf describes why the endpoints of s are not serving properly.
func causeOf(s registry.Service, now time.Time) string {
	var wrong []*registry.Endpoint
	for _, h := range s.Endpoints {
		if !s.IsOutOnPurpose(h) && (!h.Served || h.IsDown() || h.State == registry.StateLying) {
			wrong = append(wrong, h)
		}
	}
	wrong = append(wrong, missing(s, now)...)
	if len(wrong) == 0 && s.Last != nil {
		wrong = append(wrong, s.Last)
	}
	if len(wrong) == 0 {
		return unexplained
	}
	said := fmt.Sprintf("%s: %s", wrong[0].Addr, s.Cause(wrong[0]))
	if more := len(wrong) - 1; more > 0 {
		said += fmt.Sprintf("; and %d more", more)
	}
	return said
}

// archiveOutage stores a finished outage. The caller must hold mu.
func (f *Figures) keep(o *outage, end, now time.Time) {
	v := o.view(Up, now)
	v.End = end.UTC().Truncate(time.Millisecond)
	past := maps.Clone(f.past)
	past[v.Begin.Format("2006-01-02T15:04:05.000Z ")+v.Service] = v
	maps.DeleteFunc(past, func(_ string, o client.Outage) bool { return now.Sub(o.End) > keptFor })
	if keys := slices.Sorted(maps.Keys(past)); len(keys) > keptMost {
		delete(past, keys[0])
	}
	f.past = past
	f.Keep(past)
}

// Outages returns the outages that were ongoing at or after since, newest first. An empty service selects all services.
func (f *Figures) Outages(service string, since time.Time) []client.Outage {
	f.mu.Lock()
	defer f.mu.Unlock()
	list := []client.Outage{}
	for name, r := range f.rows {
		if r.outage != nil && (service == "" || name == service) {
			list = append(list, r.outage.view(r.state, time.Now()))
		}
	}
	for _, o := range f.past {
		if (service == "" || o.Service == service) && !o.End.Before(since) {
			list = append(list, o)
		}
	}
	slices.SortFunc(list, func(a, b client.Outage) int {
		return cmp.Or(b.Begin.Compare(a.Begin), cmp.Compare(a.Service, b.Service))
	})
	return list
}
