package everygossip

import (
	"github.com/rollcall-fleet/rollcall/gossip"
	"net/netip"
)

// These uses cover the exports of release 0.4.0 that the other files of this package do not.

func _(x *gossip.Options) { var v func(from netip.Addr) = x.Undecryptable; x.Undecryptable = v }
