package everyfleet

import (
	"github.com/rollcall-fleet/rollcall/fleet"
	"time"
)

// These uses cover the exports of release 0.3.0 that the other files of this package do not.

var _ func() []fleet.HTTPSetting = fleet.AllHTTPSettings
var _ fleet.Crashes

func _(x *fleet.Crashes) { var v int = x.ExitCode; x.ExitCode = v }
func _(x *fleet.Crashes) { var v int = x.Restarts; x.Restarts = v }
func _(x *fleet.Crashes) { var v time.Time = x.Since; x.Since = v }
func _(x *fleet.Crashes) { var v bool = x.StartTimedOut; x.StartTimedOut = v }
func _(x *fleet.Crashes) { var v bool = x.NeverHealthy; x.NeverHealthy = v }
func _(x *fleet.Crashes) { var v bool = x.Final; x.Final = v }

var _ interface{ Equal(o *fleet.Crashes) bool } = new(fleet.Crashes)
var _ interface{ IsFinal() bool } = new(fleet.Crashes)
var _ func(name string) (fleet.HTTPSetting, bool) = fleet.FindHTTPSetting
var _ fleet.HTTPSetting

func _(x *fleet.HTTPSetting) { var v string = x.Name; x.Name = v }
func _(x *fleet.HTTPSetting) { var v fleet.SettingKind = x.Kind; x.Kind = v }
func _(x *fleet.HTTPSetting) { var v string = x.Help; x.Help = v }

var _ interface {
	Declare(s *fleet.HTTPSettings, text string) error
} = *new(fleet.HTTPSetting)
var _ interface{ Default() string } = *new(fleet.HTTPSetting)
var _ interface {
	Effective(s fleet.HTTPSettings) string
} = *new(fleet.HTTPSetting)
var _ interface{ Flag() string } = *new(fleet.HTTPSetting)
var _ interface {
	Get(s fleet.HTTPSettings) string
} = *new(fleet.HTTPSetting)
var _ interface {
	Parse(text string) (value string, err error)
} = *new(fleet.HTTPSetting)
var _ interface {
	Set(s *fleet.HTTPSettings, value string)
} = *new(fleet.HTTPSetting)
var _ fleet.HTTPSettings

func _(x *fleet.HTTPSettings) { var v string = x.StripPrefix; x.StripPrefix = v }
func _(x *fleet.HTTPSettings) { var v string = x.Internal; x.Internal = v }
func _(x *fleet.HTTPSettings) { var v string = x.Sticky; x.Sticky = v }
func _(x *fleet.HTTPSettings) { var v string = x.RequestTimeout; x.RequestTimeout = v }
func _(x *fleet.HTTPSettings) { var v string = x.RetryOn; x.RetryOn = v }

var _ interface{ Check() error } = *new(fleet.HTTPSettings)
var _ interface{ IsInternal() bool } = *new(fleet.HTTPSettings)
var _ interface{ IsSticky() bool } = *new(fleet.HTTPSettings)
var _ interface{ RetryStatuses() (codes []uint32) } = *new(fleet.HTTPSettings)
var _ interface{ StripsPrefix() bool } = *new(fleet.HTTPSettings)
var _ interface{ Timeout() time.Duration } = *new(fleet.HTTPSettings)
var _ func(s string) bool = fleet.IsHostName

func _(x *fleet.Member) { var v fleet.HTTPSettings = x.Settings; x.Settings = v }
func _(x *fleet.Member) { var v *fleet.Crashes = x.Crashes; x.Crashes = v }

var _ func(name string) (string, error) = fleet.ParseProtocol

const _ = fleet.ProtocolHTTPS

func _(x *fleet.Receipt)    { var v string = x.Warning; x.Warning = v }
func _(x *fleet.Registered) { var v bool = x.Unconfirmed; x.Unconfirmed = v }

const _ = fleet.ServersHeader
const _ fleet.SettingKind = fleet.SettingDuration

var _ fleet.SettingKind

const _ fleet.SettingKind = fleet.SettingStatuses
const _ fleet.SettingKind = fleet.SettingSwitch
