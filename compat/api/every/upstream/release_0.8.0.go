package everyupstream

import (
	"github.com/rollcall-fleet/rollcall/upstream"
)

// These uses cover the exports of release 0.8.0 that the other files of this package do not.

func _(x *upstream.Status) { var v string = x.NoShare; x.NoShare = v }
func _(x *upstream.Status) { var v string = x.Needed; x.Needed = v }
