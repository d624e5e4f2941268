package everyfleet

import (
	"github.com/rollcall-fleet/rollcall/fleet"
	"time"
)

// These uses cover the exports of release 0.6.0 that the other files of this package do not.

func _(x *fleet.HTTPSettings) { var v string = x.Hold; x.Hold = v }

var _ interface{ HoldTime() time.Duration } = *new(fleet.HTTPSettings)
var _ func(s string) bool = fleet.IsHostName

func _(x *fleet.Member) { var v string = x.HealthDetail; x.HealthDetail = v }
