package everyfleet

import (
	"github.com/rollcall-fleet/rollcall/fleet"
)

// These uses cover the exports of release 0.9.0 that the other files of this package do not.

var _ func(s string) bool = fleet.IsHostName

const _ = fleet.KeepGroupsHeader
const _ = fleet.LoginRequired
