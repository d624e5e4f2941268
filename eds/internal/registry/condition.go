package registry

import (
	"time"

	"github.com/rollcall-fleet/rollcall/client"
)

// StateUnknown is the state that the history records for an endpoint that no longer exists.
const StateUnknown = "unknown"

// ConditionOf sums up an endpoint, or an entry of its history. hasFailingRequests says whether requests to it fail. The first
// row that matches applies:
//
//	The endpoint                                              Condition
//	is served, and its checks or its requests fail            failing
//	is served                                                 up
//	works, is leaving, or is kept out by an operator          out
//	otherwise                                                 down
func ConditionOf(state string, served bool, causeCode string, hasFailingRequests bool) client.Condition {
	works := state == StateHealthy || state == StateUnprobed
	isLeaving := state == StateDraining || state == StateLeft || state == StateUnknown
	switch {
	case served && (!works || hasFailingRequests):
		return client.ConditionFailing
	case served:
		return client.ConditionUp
	case works, isLeaving, isOperatorCause(causeCode):
		return client.ConditionOut
	default:
		return client.ConditionDown
	}
}

// isOperatorCause reports whether a cause code says that an operator keeps an endpoint out of service, whatever its health.
func isOperatorCause(code string) bool {
	switch code {
	case client.CauseDrained, client.CauseExcluded, client.CauseMaintenance, client.CauseNotInList:
		return true
	default:
		return false
	}
}

// ConditionSince returns when ep entered the given condition, or the zero time if that is unknown.
func (s Service) ConditionSince(ep *Endpoint, condition client.Condition) time.Time {
	isOut := condition == client.ConditionOut
	switch o := ep.Override; {
	case isOut && o != nil && o.State != "":
		return o.Since
	case isOut && s.CauseCode(ep) == client.CauseNotInList && s.List != nil:
		return s.List.Since
	case condition == client.ConditionFailing && ep.IsHealthy():
		return time.Time{} // Load reports do not say when requests began to fail.
	default:
		return ep.Since
	}
}
