package upstream

import (
	"crypto/ed25519"
	"slices"

	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/gossip"
)

// trustOptions configures how an upstream signs its announcements and which members it trusts.
type trustOptions struct {
	keyFile    string
	serviceKey ed25519.PrivateKey
	edsKeys    []ed25519.PublicKey
	edsKeyFile string
	bounds     gossip.Bounds
}

// WithServiceKey signs announcements with the service's private key. You need it if the EDS servers accept endpoints
// for the service only from holders of that key. The signature uses 93 of the [fleet.MaxMeta] bytes of metadata.
func WithServiceKey(key ed25519.PrivateKey) Option {
	return func(o *options) { o.trust.serviceKey = key }
}

// WithEDSKeys sets the public keys of the EDS servers. A member then needs a signature by one of these keys to be
// recognised as an EDS server, and for everything that only EDS servers may do:
//   - sending the receipts that drains rely on
//   - reporting this member as missing
//   - rotating gossip keys
//   - asking this member to check another one
//   - opening a health stream
//
// Without this option, any member of the pool can do these things.
func WithEDSKeys(keys ...ed25519.PublicKey) Option {
	return func(o *options) { o.trust.edsKeys = slices.Clone(keys) }
}

// WithEDSKeyFile is like [WithEDSKeys], but reads the keys from a file that "rollcall keygen eds" or "rollcall join"
// wrote. The file is reloaded when it changes. If you also use [WithEDSKeys], those keys apply only until the file can
// be read.
func WithEDSKeyFile(path string) Option {
	return func(o *options) { o.trust.edsKeyFile = path }
}

// WithKeyFile encrypts gossip with the keys in a file created by "rollcall keygen gossip". The file is reloaded when it
// changes, and rewritten when the pool's keys are rotated. If you also use [WithKeys], those are the initial keys.
func WithKeyFile(path string) Option {
	return func(o *options) { o.trust.keyFile = path }
}

// WithBounds limits which members, and how many, this process accepts into its view of the pool.
func WithBounds(b gossip.Bounds) Option {
	return func(o *options) { o.trust.bounds = b }
}

// checkMember returns an error if m cannot be announced, either now or in any later state.
func (o *options) checkMember(m fleet.Member) error {
	return fleet.CheckRoom(m, o.trust.serviceKey != nil)
}
