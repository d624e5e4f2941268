// Package trial marks the registrations that "rollcall doctor" makes to find out whether an endpoint would be admitted.
// EDS servers admit or reject such a member like any other, but do not list it in its service. Otherwise its departure
// would look like a normal shutdown of the application whose address it uses.
package trial

import (
	"maps"

	"github.com/rollcall-fleet/rollcall/fleet"
)

// The mark is a tag, because every release accepts tags, whereas the oldest reject an unknown metadata field.
const tagName, tagValue = "rollcall", "doctor"

// Mark returns a copy of an endpoint's tags with the mark added.
func Mark(tags map[string]string) map[string]string {
	marked := make(map[string]string, len(tags)+1)
	maps.Copy(marked, tags)
	marked[tagName] = tagValue
	return marked
}

// Is reports whether m is a trial registration. A trial is never healthy, so an application that happens to have the
// same tag is still served.
func Is(m *fleet.Member) bool {
	return m.Endpoint.Health != fleet.Healthy && m.Endpoint.Tags[tagName] == tagValue
}
