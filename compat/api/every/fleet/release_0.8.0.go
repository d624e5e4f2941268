package everyfleet

import (
	"github.com/rollcall-fleet/rollcall/fleet"
)

// These uses cover the exports of release 0.8.0 that the other files of this package do not.

func _(x *fleet.HTTPSettings) { var v string = x.ForwardAuth; x.ForwardAuth = v }

var _ interface {
	Login() (service string, path string)
} = *new(fleet.HTTPSettings)
var _ interface{ RequiresLogin() bool } = *new(fleet.HTTPSettings)
var _ func(s string) bool = fleet.IsHostName

func _(x *fleet.Member) { var v fleet.PortChoice = x.PortChoice; x.PortChoice = v }

var _ fleet.PortChoice

const _ fleet.PortChoice = fleet.PortFixed
const _ fleet.PortChoice = fleet.PortRandom
const _ fleet.SettingKind = fleet.SettingLogin
