package everyclient

import (
	"github.com/rollcall-fleet/rollcall/client"
)

// These uses cover the exports of release 0.9.0 that the other files of this package do not.

func _(x *client.Terms) { var v bool = x.KeepGroups; x.KeepGroups = v }
