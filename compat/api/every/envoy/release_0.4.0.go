package everyenvoy

import (
	"github.com/rollcall-fleet/rollcall/envoy"
)

// These uses cover the exports of release 0.4.0 that the other files of this package do not.

func _(x *envoy.HTTPS)      { var v string = x.ChallengesSocket; x.ChallengesSocket = v }
func _(x *envoy.HTTPS)      { var v string = x.SecretsSocket; x.SecretsSocket = v }
func _(x *envoy.HTTPS)      { var v bool = x.DiscardForwardedFor; x.DiscardForwardedFor = v }
func _(x *envoy.Options)    { var v uint64 = x.MemoryLimit; x.MemoryLimit = v }
func _(x *envoy.RunOptions) { var v func(pid int) = x.Started; x.Started = v }
