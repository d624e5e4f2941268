package timeseries

import (
	"slices"
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
	"github.com/rollcall-fleet/rollcall/fleet"
)

// missedFor is how long an endpoint is missed that died, and that no other one has replaced.
const missedFor = 10 * time.Minute

// State is that of a service at a moment. Of several, the greatest counts.
type State uint8

// The states of a service.
const (
	Unknown State = iota
	Up            // all endpoints serve that should
	Out           // none does, by order: operators took them out, or they have left as they should
	Part          // some do not
	Down          // none does
)

// letters are the states, as answers have them.
const letters = "-uopd"

// Standing is how many endpoints of a service serve, and how many there are. An endpoint that died is one of them for
// ten minutes, unless another one has started in its place.
type Standing struct {
	Place
	Zones []Zone // sorted; those with an endpoint
	State State
}

// Place counts addresses.
type Place struct {
	Served   int // in service, without those that an operator keeps there although they are down
	Of       int
	Out      int // out of service by order: operators took them out, or they leave
	Unproven int // in service, though nothing checks them
}

// Zone is the part of a service in one zone.
type Zone struct {
	fleet.Locality
	Place
}

// StandingOf returns that of s at now.
func StandingOf(s registry.Service, now time.Time) Standing {
	var st Standing
	missed, weak := 0, false // some endpoint is in service and may not serve
	for rest := s.Endpoints; len(rest) > 0; {
		at := sameAddress(rest)
		rest = rest[len(at):]
		h := at[max(0, slices.IndexFunc(at, func(h *registry.Endpoint) bool { return h.Served }))]
		serves := h.Served && (h.Held || !h.IsDown())
		weak = weak || serves && (h.Held || h.State == registry.StateLying)
		one := Place{Of: 1}
		switch {
		case serves && h.State == registry.StateUnprobed:
			one.Served, one.Unproven = 1, 1
		case serves:
			one.Served = 1
		case s.IsOutOnPurpose(h):
			one.Out = 1
		default:
			missed++
		}
		st.add(h.Locality, one)
	}
	for _, h := range missing(s, now) {
		missed++
		st.add(h.Locality, Place{Of: 1})
	}
	switch {
	case st.Served == 0 && missed > 0:
		st.State = Down
	case st.Served == 0 && st.Of == 0 && s.Last == nil:
		st.State = Unknown
	case st.Served == 0:
		st.State = Out
	case missed > 0 || weak:
		st.State = Part
	default:
		st.State = Up
	}
	return st
}

// sameAddress returns the first endpoints of list, which is sorted by address, that have the same one.
func sameAddress(list []*registry.Endpoint) []*registry.Endpoint {
	n := 1
	for n < len(list) && list[n].Addr == list[0].Addr {
		n++
	}
	return list[:n]
}

func (st *Standing) add(at fleet.Locality, one Place) {
	i, known := slices.BinarySearchFunc(st.Zones, at, func(z Zone, at fleet.Locality) int { return z.Compare(at) })
	if !known {
		st.Zones = slices.Insert(st.Zones, i, Zone{Locality: at})
	}
	for _, p := range []*Place{&st.Place, &st.Zones[i].Place} {
		p.Served, p.Of, p.Out, p.Unproven = p.Served+one.Served, p.Of+one.Of, p.Out+one.Out, p.Unproven+one.Unproven
	}
}

// missing returns the endpoints that died a while ago, are not shown any more, and were not replaced: each endpoint
// that has started since takes the place of one, of its own zone first.
func missing(s registry.Service, now time.Time) (list []*registry.Endpoint) {
	for _, h := range s.Departed {
		if !s.IsOutOnPurpose(h) && now.Sub(h.Since) < missedFor {
			list = append(list, h)
		}
	}
	if len(list) == 0 {
		return nil
	}
	for h := range s.EachServed() {
		since := func(old *registry.Endpoint) bool { return h.Started.After(old.Since) }
		i := slices.IndexFunc(list, func(old *registry.Endpoint) bool { return since(old) && old.Locality == h.Locality })
		if i < 0 {
			i = slices.IndexFunc(list, since)
		}
		if i >= 0 {
			list = slices.Delete(list, i, i+1)
		}
	}
	return list
}
