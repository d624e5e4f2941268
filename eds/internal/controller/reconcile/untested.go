package reconcile

import (
	"slices"
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/override"
	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
	"github.com/rollcall-fleet/rollcall/eds/internal/replica"
)

// A ramp follows its schedule even if its group gets no request, so on a quiet service it can reach 100% without having
// tested anything. This file finds such ramps, so that the operator learns of it before stopping the old version.

// minUntestedTime is how long requests must have been counted before their absence is reported. The first requests take
// a few seconds to reach this server through a load report and another server.
const minUntestedTime = 5 * time.Second

// groupTest records whether a ramp's group has had a request. It is kept in memory, so counting starts again when the
// server does.
type groupTest struct {
	hasRequest bool
	// Since when this server would have learned of any request. It is zero while that is not so.
	countedSince time.Time
}

// Untested returns, by service, since when the requests to a ramp's group have been counted without finding any. It has
// only the ramps that still have other endpoints to go back to. The map is never modified.
func (r *Ramps) Untested() map[string]time.Time {
	if untested := r.untested.Load(); untested != nil {
		return *untested
	}
	return nil
}

// updateUntested looks for the first request to the group of each ramp, and publishes the result for Untested.
func (r *Ramps) updateUntested(snap *registry.Snapshot, now time.Time) {
	tests := make(map[replica.Stamp]groupTest)
	untested := make(map[string]time.Time)
	for _, ramp := range r.Overrides.Ramps() {
		if ramp.Rollback != nil || ramp.Finished {
			continue
		}
		s, _ := snap.Find(ramp.Service)
		test := r.nextGroupTest(r.groupTests[ramp.Stamp], s, ramp, now)
		tests[ramp.Stamp] = test
		isCounted := !test.countedSince.IsZero() && now.Sub(test.countedSince) >= minUntestedTime
		if isCounted && hasRunningRest(s, ramp) {
			untested[ramp.Service] = test.countedSince
		}
	}
	r.groupTests = tests
	r.untested.Store(&untested)
}

func (r *Ramps) nextGroupTest(test groupTest, s registry.Service, ramp override.Ramp, now time.Time) groupTest {
	if test.hasRequest {
		return test
	}
	completed := r.Completed(ramp.Service, now)
	// Reports are by address, so a request to an earlier process in the last few seconds counts too.
	hasRequest := slices.ContainsFunc(s.Endpoints, func(ep *registry.Endpoint) bool {
		return ramp.Split.GroupOfEndpoint(&ep.Endpoint) == 0 && completed[ep.Addr].IsInUse
	})
	switch {
	case hasRequest:
		return groupTest{hasRequest: true}
	case !r.IsReported(ramp.Service), !r.PeersReachable():
		return groupTest{}
	case test.countedSince.IsZero():
		return groupTest{countedSince: now}
	default:
		return test
	}
}

// hasRunningRest reports whether an endpoint outside the ramped group is running.
func hasRunningRest(s registry.Service, ramp override.Ramp) bool {
	return slices.ContainsFunc(s.Endpoints, func(ep *registry.Endpoint) bool {
		return ramp.Split.GroupOfEndpoint(&ep.Endpoint) != 0 && !ep.IsLeaving() && !ep.IsDown()
	})
}
