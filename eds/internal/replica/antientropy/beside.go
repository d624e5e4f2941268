package antientropy

import "github.com/rollcall-fleet/rollcall/fleet"

// beside is the first byte of a message about other records than overrides: a whole message follows. The first versions
// of EDS servers ignore it.
const beside kind = 7

// Beside returns what sends messages about other records than overrides.
func Beside(send func(to *fleet.Member, b []byte) error) func(to *fleet.Member, b []byte) error {
	return func(to *fleet.Member, b []byte) error { return send(to, append([]byte{byte(beside)}, b...)) }
}

// Receive returns what hands each message to those who know its records.
func Receive(overrides, others func(from *fleet.Member, b []byte)) func(from *fleet.Member, b []byte) {
	return func(from *fleet.Member, b []byte) {
		if len(b) > 0 && kind(b[0]) == beside {
			others(from, b[1:])
			return
		}
		overrides(from, b)
	}
}
