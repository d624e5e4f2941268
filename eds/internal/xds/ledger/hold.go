package ledger

import "slices"

// HoldRequirement tells users what an Envoy needs to hold requests.
const HoldRequirement = "that needs `rollcall envoy run --dynamic` with Envoy 1.40 or later"

// AnyCanHold reports whether one of the Envoys can hold requests.
func AnyCanHold(envoys []Envoy) bool {
	return slices.ContainsFunc(envoys, func(e Envoy) bool { return e.CanHold })
}

// NoneCanHold reports whether there are Envoys, and none of them can hold requests.
func NoneCanHold(envoys []Envoy) bool { return len(envoys) > 0 && !AnyCanHold(envoys) }
