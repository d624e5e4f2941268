package everyenvoy

import (
	"github.com/rollcall-fleet/rollcall/envoy"
)

// These uses cover the exports of release 0.5.0 that the other files of this package do not.

func _(x *envoy.Certificate) { var v bool = x.ForwardChallenges; x.ForwardChallenges = v }
func _(x *envoy.Options)     { var v bool = x.CapRetransmitTimeout; x.CapRetransmitTimeout = v }
func _(x *envoy.Options)     { var v int = x.EnvoyMinorVersion; x.EnvoyMinorVersion = v }
func _(x *envoy.Options)     { var v bool = x.WaitForEDS; x.WaitForEDS = v }
func _(x *envoy.RunOptions)  { var v []string = x.Args; x.Args = v }
func _(x *envoy.RunOptions)  { var v func(admin string) = x.AdminOpened; x.AdminOpened = v }
