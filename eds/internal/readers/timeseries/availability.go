package timeseries

import (
	"slices"
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
	"github.com/rollcall-fleet/rollcall/fleet"
)

// missingTTL is how long a dead endpoint still counts as missing, unless another replaces it.
const missingTTL = 10 * time.Minute

// State is the overall state of a service. Greater values are worse, and the worst state represents a period.
type State uint8

// The states of a service.
const (
	Unknown  State = iota
	Up             // All endpoints that should serve are serving.
	Out            // No endpoint serves, on purpose: operators took them out, or they left gracefully.
	Degraded       // Some endpoints that should serve do not.
	Down           // No endpoint serves, although some should.
)

// stateLetters has the letter for each State, as used in responses.
const stateLetters = "-uopd"

// Availability is how many endpoints of a service are serving, out of how many. A dead endpoint is included in the
// total for missingTTL, unless another has started in its place.
type Availability struct {
	Counts
	Zones []Zone // The zones that have an endpoint, sorted.
	State State
}

// Counts contains numbers of endpoints. Each address is counted once.
type Counts struct {
	Served   int // In service, excluding those that an operator keeps in service although they are down.
	Total    int
	Out      int // Out of service on purpose: taken out by an operator, or shutting down.
	Unproven int // In service without any health check.
}

// Zone is the part of a service in one zone.
type Zone struct {
	fleet.Locality
	Counts
}

// AvailabilityOf returns the availability of s at the given time.
func AvailabilityOf(s registry.Service, now time.Time) Availability {
	var st Availability
	missed, hasDoubtful := 0, false // hasDoubtful means that an endpoint is in service but may be failing.
	for rest := s.Endpoints; len(rest) > 0; {
		at := sameAddress(rest)
		rest = rest[len(at):]
		h := at[max(0, slices.IndexFunc(at, func(h *registry.Endpoint) bool { return h.Served }))]
		serves := h.Served && (h.Held || !h.IsDown())
		hasDoubtful = hasDoubtful || serves && (h.Held || h.State == registry.StateLying)
		one := Counts{Total: 1}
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
	for _, h := range unreplacedEndpoints(s, now) {
		missed++
		st.add(h.Locality, Counts{Total: 1})
	}
	switch {
	case st.Served == 0 && missed > 0:
		st.State = Down
	case st.Served == 0 && st.Total == 0 && s.Last == nil:
		st.State = Unknown
	case st.Served == 0:
		st.State = Out
	case missed > 0 || hasDoubtful:
		st.State = Degraded
	default:
		st.State = Up
	}
	return st
}

// sameAddress returns the leading endpoints of list that share an address. The list must be sorted by address.
func sameAddress(list []*registry.Endpoint) []*registry.Endpoint {
	n := 1
	for n < len(list) && list[n].Addr == list[0].Addr {
		n++
	}
	return list[:n]
}

func (st *Availability) add(at fleet.Locality, one Counts) {
	i, known := slices.BinarySearchFunc(st.Zones, at, func(z Zone, at fleet.Locality) int { return z.Compare(at) })
	if !known {
		st.Zones = slices.Insert(st.Zones, i, Zone{Locality: at})
	}
	for _, p := range []*Counts{&st.Counts, &st.Zones[i].Counts} {
		p.Served, p.Total, p.Out, p.Unproven = p.Served+one.Served, p.Total+
			one.Total, p.Out+one.Out, p.Unproven+one.Unproven
	}
}

// unreplacedEndpoints returns the endpoints that died recently, are no longer listed, and have not been replaced. Each
// endpoint that has started since then replaces one, preferably in its own zone.
func unreplacedEndpoints(s registry.Service, now time.Time) (list []*registry.Endpoint) {
	for _, h := range s.Departed {
		if !s.IsOutOnPurpose(h) && now.Sub(h.Since) < missingTTL {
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
