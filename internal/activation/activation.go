// Package activation marks the endpoints whose listening socket belongs to systemd. Such a port accepts connections while the
// application is down, and a connection makes systemd start it, so EDS servers must not test it.
package activation

import (
	"maps"

	"github.com/rollcall-fleet/rollcall/fleet"
)

const tagName, tagValue = "rollcall", "socket-activated"

// Mark returns a copy of an endpoint's tags with the mark added.
func Mark(tags map[string]string) map[string]string {
	marked := make(map[string]string, len(tags)+1)
	maps.Copy(marked, tags)
	marked[tagName] = tagValue
	return marked
}

// IsMarked reports whether systemd holds the socket of m's endpoint.
func IsMarked(m *fleet.Member) bool { return m.Endpoint.Tags[tagName] == tagValue }
