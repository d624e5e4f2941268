package everyclient

import (
	"github.com/rollcall-fleet/rollcall/client"
)

// These uses cover the exports of release 0.8.0 that the other files of this package do not.

var _ interface {
	Login() (service string, path string)
} = *new(client.Changed)
var _ interface{ RequiresLogin() bool } = *new(client.Changed)

func _(x *client.Finding)  { var v int = x.Omitted; x.Omitted = v }
func _(x *client.Follower) { var v bool = x.LacksLogins; x.LacksLogins = v }
func _(x *client.Host)     { var v uint32 = x.BaseWeight; x.BaseWeight = v }
func _(x *client.Mark)     { var v string = x.Action; x.Action = v }
func _(x *client.Override) { var v bool = x.Finished; x.Finished = v }
func _(x *client.Override) { var v []string = x.Unmatched; x.Unmatched = v }

var _ interface {
	Login() (service string, path string)
} = *new(client.Override)
var _ interface{ RequiresLogin() bool } = *new(client.Override)

func _(x *client.Ramp) { var v bool = x.Finished; x.Finished = v }
func _(x *client.Ramp) { var v string = x.Waiting; x.Waiting = v }

var _ interface {
	Login() (service string, path string)
} = *new(client.Route)
var _ interface{ RequiresLogin() bool } = *new(client.Route)

func _(x *client.Rule)  { var v int = x.WeightPercent; x.WeightPercent = v }
func _(x *client.Setup) { var v bool = x.Notifications; x.Notifications = v }
