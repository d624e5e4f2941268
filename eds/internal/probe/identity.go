package probe

import "github.com/google/uuid"

// IDUsage is what an endpoint's responses have shown about the header fleet.IDHeader. It determines which later
// responses prove that another process has taken over the port.
type IDUsage uint8

// The possible values of IDUsage.
const (
	// IDUnknown means that the responses have shown nothing yet.
	IDUnknown IDUsage = iota
	// IDExpected means that a response has carried the ID of the endpoint's member, so every good response will.
	IDExpected
	// IDAbsent means that a third-party application has passed a check without sending an ID.
	IDAbsent
	// IDUnrelated means that a third-party application sends IDs that its registration does not know. It uses rollcall's
	// library too, or forwards the check to a process that does. Those IDs change with each restart, and behind a gateway
	// even with each request, so they prove nothing.
	IDUnrelated
)

// afterThirdPartyResponse returns the usage after a response from an application that another process has registered, or
// that has registered over HTTP. The first ID or passed check decides. A failure without an ID does not, because a gateway
// sends such errors while the process behind it starts.
func (u IDUsage) afterThirdPartyResponse(good bool, id, expected uuid.UUID) IDUsage {
	switch {
	case u != IDUnknown:
		return u
	case id != uuid.Nil && id != expected:
		return IDUnrelated
	case good:
		return IDAbsent
	default:
		return IDUnknown
	}
}

// hasSameCheck reports whether the same handler answers the checks of both targets. Otherwise the IDUsage of one says
// nothing about the other, because an application may use the library's handler for only one path.
func (t *Target) hasSameCheck(other *Target) bool {
	return t.Kind == other.Kind && t.Path == other.Path && t.Port == other.Port
}
