package antientropy

import "github.com/rollcall-fleet/rollcall/fleet"

// kindWrapped marks a message for a store other than the overrides. A complete message follows this byte. The earliest
// EDS servers ignore it.
const kindWrapped kind = 7

// Wrap returns a send function that prefixes each message with kindWrapped, so that several stores can share one
// channel.
func Wrap(send func(to *fleet.Member, b []byte) error) func(to *fleet.Member, b []byte) error {
	return func(to *fleet.Member, b []byte) error { return send(to, append([]byte{byte(kindWrapped)}, b...)) }
}

// Demux returns a receive function that unwraps the messages sent through Wrap and passes them to others. All other
// messages go to overrides.
func Demux(overrides, others func(from *fleet.Member, b []byte)) func(from *fleet.Member, b []byte) {
	return func(from *fleet.Member, b []byte) {
		if len(b) > 0 && kind(b[0]) == kindWrapped {
			others(from, b[1:])
			return
		}
		overrides(from, b)
	}
}
