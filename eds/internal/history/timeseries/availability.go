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
	var result Availability
	numFailed, hasDoubtful := 0, false // hasDoubtful means that an endpoint is in service but may be failing.
	for rest := s.Endpoints; len(rest) > 0; {
		atAddress := sameAddress(rest)
		rest = rest[len(atAddress):]
		// The address is represented by its endpoint that is in service, or else by its first one.
		e := atAddress[max(0, slices.IndexFunc(atAddress, func(e *registry.Endpoint) bool { return e.Served }))]
		// Held means that the guard keeps the endpoint in service although it does not respond. StateLying means that
		// it passes its health check but fails requests.
		serves := e.Served && (e.Held || !e.IsDown())
		if serves && (e.Held || e.State == registry.StateLying) {
			hasDoubtful = true
		}
		one := Counts{Total: 1}
		switch {
		case serves && e.State == registry.StateUnprobed:
			one.Served, one.Unproven = 1, 1
		case serves:
			one.Served = 1
		case s.IsOutOnPurpose(e):
			one.Out = 1
		default:
			numFailed++
		}
		result.add(e.Locality, one)
	}
	for _, e := range unreplacedEndpoints(s, now) {
		numFailed++
		result.add(e.Locality, Counts{Total: 1})
	}
	switch {
	case result.Served == 0 && numFailed > 0:
		result.State = Down
	case result.Served == 0 && result.Total == 0 && s.Last == nil:
		result.State = Unknown
	case result.Served == 0:
		result.State = Out
	case numFailed > 0 || hasDoubtful:
		result.State = Degraded
	default:
		result.State = Up
	}
	return result
}

// sameAddress returns the leading endpoints of list that share an address. The list must be sorted by address.
func sameAddress(list []*registry.Endpoint) []*registry.Endpoint {
	n := 1
	for n < len(list) && list[n].Addr == list[0].Addr {
		n++
	}
	return list[:n]
}

func (a *Availability) add(locality fleet.Locality, one Counts) {
	i, known := slices.BinarySearchFunc(a.Zones, locality, func(z Zone, locality fleet.Locality) int {
		return z.Compare(locality)
	})
	if !known {
		a.Zones = slices.Insert(a.Zones, i, Zone{Locality: locality})
	}
	for _, p := range []*Counts{&a.Counts, &a.Zones[i].Counts} {
		p.Served += one.Served
		p.Total += one.Total
		p.Out += one.Out
		p.Unproven += one.Unproven
	}
}

// unreplacedEndpoints returns the endpoints that died recently, are no longer listed, and have not been replaced. Each
// endpoint that has started since then replaces one, preferably in its own zone.
func unreplacedEndpoints(s registry.Service, now time.Time) (list []*registry.Endpoint) {
	for _, e := range s.Departed {
		if !s.IsOutOnPurpose(e) && now.Sub(e.Since) < missingTTL {
			list = append(list, e)
		}
	}
	if len(list) == 0 {
		return nil
	}
	for e := range s.EachServed() {
		startedAfter := func(old *registry.Endpoint) bool { return e.Started.After(old.Since) }
		i := slices.IndexFunc(list, func(old *registry.Endpoint) bool {
			return startedAfter(old) && old.Locality == e.Locality
		})
		if i < 0 {
			i = slices.IndexFunc(list, startedAfter)
		}
		if i >= 0 {
			list = slices.Delete(list, i, i+1)
		}
	}
	return list
}
