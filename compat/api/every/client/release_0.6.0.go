package everyclient

import (
	"github.com/rollcall-fleet/rollcall/client"
	"time"
)

// These uses cover the exports of release 0.6.0 that the other files of this package do not.

var _ interface{ HoldTime() time.Duration } = *new(client.Changed)

func _(x *client.Follower) { var v bool = x.CanHold; x.CanHold = v }

var _ interface{ HoldTime() time.Duration } = *new(client.Override)
var _ interface{ HoldTime() time.Duration } = *new(client.Route)

func _(x *client.Service) { var v time.Time = x.HoldUntil; x.HoldUntil = v }
