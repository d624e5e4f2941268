package everyfleet

import (
	"github.com/rollcall-fleet/rollcall/fleet"
	"iter"
)

// These uses cover the exports of release 0.5.0 that the other files of this package do not.

func _(x *fleet.HTTPSetting) { var v bool = x.Extra; x.Extra = v }

var _ interface{ Describe(value string) string } = *new(fleet.HTTPSetting)
var _ interface{ Separator() string } = *new(fleet.HTTPSetting)

func _(x *fleet.HTTPSettings) { var v string = x.Headers; x.Headers = v }
func _(x *fleet.HTTPSettings) { var v string = x.Compress; x.Compress = v }
func _(x *fleet.HTTPSettings) { var v string = x.CanonicalHost; x.CanonicalHost = v }

var _ interface{ Compresses() bool } = *new(fleet.HTTPSettings)
var _ interface {
	ResponseHeaders() iter.Seq2[string, string]
} = *new(fleet.HTTPSettings)
var _ func(s string) bool = fleet.IsHostName
var _ fleet.MetaSizeError

func _(x *fleet.MetaSizeError) { var v int = x.Size; x.Size = v }

var _ interface{ Error() string } = new(fleet.MetaSizeError)

const _ fleet.SettingKind = fleet.SettingHeaders
const _ fleet.SettingKind = fleet.SettingHost
