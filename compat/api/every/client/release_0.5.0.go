package everyclient

import (
	"context"
	"github.com/rollcall-fleet/rollcall/client"
	"iter"
	"net/netip"
	"time"
)

// These uses cover the exports of release 0.5.0 that the other files of this package do not.

var _ client.CallerSeries

func _(x *client.CallerSeries) { var v []uint32 = x.Requests; x.Requests = v }
func _(x *client.CallerSeries) { var v []uint32 = x.ServerErrors; x.ServerErrors = v }
func _(x *client.CallerSeries) { var v []uint32 = x.Unanswered; x.Unanswered = v }
func _(x *client.CallerSeries) { var v []float32 = x.MedianMillis; x.MedianMillis = v }
func _(x *client.CallerSeries) { var v []float32 = x.P95Millis; x.P95Millis = v }

var _ client.Callers

func _(x *client.Callers) { var v uint64 = x.Requests; x.Requests = v }
func _(x *client.Callers) { var v uint64 = x.ServerErrors; x.ServerErrors = v }
func _(x *client.Callers) { var v uint64 = x.Unanswered; x.Unanswered = v }
func _(x *client.Callers) { var v float64 = x.MedianMillis; x.MedianMillis = v }
func _(x *client.Callers) { var v float64 = x.P95Millis; x.P95Millis = v }

const _ = client.CauseAdded
const _ = client.CauseAddressTaken
const _ = client.CauseDrained
const _ = client.CauseExcluded
const _ = client.CauseForced
const _ = client.CauseGuarded
const _ = client.CauseMaintenance
const _ = client.CauseNoShare
const _ = client.CauseNotInList
const _ = client.CausePinned
const _ = client.CauseState

var _ interface{ Compresses() bool } = *new(client.Changed)
var _ interface {
	ResponseHeaders() iter.Seq2[string, string]
} = *new(client.Changed)
var _ interface {
	Sites(ctx context.Context) (client.Answer[[]client.Site], error)
} = new(client.Client)
var _ client.Deploy

func _(x *client.Deploy) { var v string = x.Service; x.Service = v }
func _(x *client.Deploy) { var v time.Time = x.Begin; x.Begin = v }
func _(x *client.Deploy) { var v time.Time = x.End; x.End = v }
func _(x *client.Deploy) { var v int = x.Replaced; x.Replaced = v }
func _(x *client.Deploy) { var v []string = x.From; x.From = v }
func _(x *client.Deploy) { var v string = x.To; x.To = v }
func _(x *client.Deploy) { var v bool = x.AfterFailure; x.AfterFailure = v }

var _ client.EnvoyOutcomes

func _(x *client.EnvoyOutcomes) { var v uint64 = x.Sequence; x.Sequence = v }
func _(x *client.EnvoyOutcomes) { var v map[string]client.OutcomeCounts = x.Services; x.Services = v }
func _(x *client.EnvoyReport)   { var v *client.EnvoyOutcomes = x.Outcomes; x.Outcomes = v }
func _(x *client.FollowerList)  { var v []client.ReportedEnvoy = x.StoppedEnvoys; x.StoppedEnvoys = v }
func _(x *client.Host)          { var v string = x.CauseCode; x.CauseCode = v }
func _(x *client.Last)          { var v string = x.CauseCode; x.CauseCode = v }

var _ client.OutcomeCounts

func _(x *client.OutcomeCounts) { var v uint32 = x.Requests; x.Requests = v }
func _(x *client.OutcomeCounts) { var v uint32 = x.Responses; x.Responses = v }
func _(x *client.OutcomeCounts) { var v uint32 = x.ServerErrors; x.ServerErrors = v }
func _(x *client.OutcomeCounts) { var v []uint32 = x.Latency; x.Latency = v }

var _ interface{ Compresses() bool } = *new(client.Override)
var _ interface {
	ResponseHeaders() iter.Seq2[string, string]
} = *new(client.Override)

func _(x *client.Overview) { var v *client.Callers = x.LastMinute; x.LastMinute = v }
func _(x *client.Overview) { var v []client.ReportedEnvoy = x.StoppedEnvoys; x.StoppedEnvoys = v }

var _ client.Reboot

func _(x *client.Reboot) { var v string = x.Machine; x.Machine = v }
func _(x *client.Reboot) { var v time.Time = x.Begin; x.Begin = v }
func _(x *client.Reboot) { var v time.Time = x.End; x.End = v }
func _(x *client.Reboot) { var v int = x.Went; x.Went = v }
func _(x *client.Reboot) { var v int = x.Returned; x.Returned = v }
func _(x *client.Reboot) { var v []string = x.Services; x.Services = v }
func _(x *client.Reboot) { var v bool = x.SameProcesses; x.SameProcesses = v }

var _ interface{ Compresses() bool } = *new(client.Route)
var _ interface {
	ResponseHeaders() iter.Seq2[string, string]
} = *new(client.Route)

func _(x *client.Service)         { var v *client.Callers = x.Callers; x.Callers = v }
func _(x *client.ServiceOverview) { var v *client.CallerSeries = x.Callers; x.Callers = v }
func _(x *client.ServiceOverview) { var v *client.Callers = x.LastMinute; x.LastMinute = v }

var _ client.Site

func _(x *client.Site) { var v string = x.Host; x.Host = v }
func _(x *client.Site) { var v []string = x.Services; x.Services = v }
func _(x *client.Site) { var v string = x.State; x.State = v }
func _(x *client.Site) { var v string = x.Reason; x.Reason = v }
func _(x *client.Site) { var v time.Time = x.Since; x.Since = v }
func _(x *client.Site) { var v []client.SiteAddress = x.Addresses; x.Addresses = v }

var _ client.SiteAddress

func _(x *client.SiteAddress) { var v netip.Addr = x.Address; x.Address = v }
func _(x *client.SiteAddress) { var v string = x.Machine; x.Machine = v }
func _(x *client.SiteAddress) { var v string = x.State; x.State = v }
func _(x *client.SiteAddress) { var v string = x.Reason; x.Reason = v }
func _(x *client.SiteAddress) { var v time.Time = x.Since; x.Since = v }

const _ = client.SiteDegraded
const _ = client.SiteDown
const _ = client.SiteNotWatched
const _ = client.SiteUp

func _(x *client.StateChange) { var v string = x.CauseCode; x.CauseCode = v }
func _(x *client.StateChange) { var v string = x.Version; x.Version = v }
func _(x *client.StateChange) { var v string = x.Machine; x.Machine = v }
func _(x *client.Timeline)    { var v []client.Deploy = x.Deploys; x.Deploys = v }
func _(x *client.Timeline)    { var v []client.Reboot = x.Reboots; x.Reboots = v }
func _(x *client.Why)         { var v string = x.CauseCode; x.CauseCode = v }
