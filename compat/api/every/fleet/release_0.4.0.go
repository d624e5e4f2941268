package everyfleet

import (
	"github.com/rollcall-fleet/rollcall/fleet"
)

// These uses cover the exports of release 0.4.0 that the other files of this package do not.

func _(x *fleet.Crashes) { var v string = x.LastCheck; x.LastCheck = v }

var _ interface{ IsFailedStart() bool } = new(fleet.Crashes)
var _ func(s string) bool = fleet.IsHostName

const _ = fleet.MaxLastCheck

var _ int64 = fleet.MaxLastCheck

func _(x *fleet.Registered) { var v bool = x.InMaintenance; x.InMaintenance = v }
func _(x *fleet.Registered) { var v string = x.MaintenanceReason; x.MaintenanceReason = v }
