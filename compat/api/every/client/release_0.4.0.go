package everyclient

import (
	"context"
	"github.com/rollcall-fleet/rollcall/client"
	"net/netip"
	"time"
)

// These uses cover the exports of release 0.4.0 that the other files of this package do not.

var _ interface {
	RenewSiteCertificate(ctx context.Context, host string) (client.Answer[client.SiteCertificate], error)
} = new(client.Client)
var _ interface {
	ReportEnvoy(ctx context.Context, r client.EnvoyReport) error
} = new(client.Client)
var _ interface {
	Setup(ctx context.Context) (client.Answer[client.Setup], error)
} = new(client.Client)
var _ interface {
	SiteCertificates(ctx context.Context) (client.Answer[[]client.SiteCertificate], error)
} = new(client.Client)
var _ client.EnvoyCounts

func _(x *client.EnvoyCounts) { var v uint64 = x.Requests; x.Requests = v }
func _(x *client.EnvoyCounts) { var v uint64 = x.ServerErrors; x.ServerErrors = v }
func _(x *client.EnvoyCounts) { var v uint64 = x.NoRoute; x.NoRoute = v }
func _(x *client.EnvoyCounts) { var v uint64 = x.RefusedConnections; x.RefusedConnections = v }

var _ client.EnvoyExit

func _(x *client.EnvoyExit) { var v bool = x.Requested; x.Requested = v }
func _(x *client.EnvoyExit) { var v string = x.Cause; x.Cause = v }

var _ client.EnvoyReport

func _(x *client.EnvoyReport) { var v string = x.Node; x.Node = v }
func _(x *client.EnvoyReport) { var v string = x.Listener; x.Listener = v }
func _(x *client.EnvoyReport) { var v string = x.Process; x.Process = v }
func _(x *client.EnvoyReport) { var v client.EnvoyUsage = x.Usage; x.Usage = v }
func _(x *client.EnvoyReport) { var v *client.EnvoyExit = x.Exit; x.Exit = v }

const _ time.Duration = client.EnvoyReportEvery

var _ client.EnvoyUsage

func _(x *client.EnvoyUsage)     { var v client.EnvoyCounts = x.Total; x.Total = v }
func _(x *client.EnvoyUsage)     { var v client.EnvoyCounts = x.LastMinute; x.LastMinute = v }
func _(x *client.EnvoyUsage)     { var v uint64 = x.OpenFiles; x.OpenFiles = v }
func _(x *client.EnvoyUsage)     { var v uint64 = x.FileLimit; x.FileLimit = v }
func _(x *client.FollowerList)   { var v []client.ReportedEnvoy = x.Envoys; x.Envoys = v }
func _(x *client.Invite)         { var v bool = x.HTTPS; x.HTTPS = v }
func _(x *client.Machine)        { var v bool = x.HTTPS; x.HTTPS = v }
func _(x *client.OpenInvitation) { var v bool = x.HTTPS; x.HTTPS = v }
func _(x *client.Outage)         { var v bool = x.Partial; x.Partial = v }
func _(x *client.Registration)   { var v string = x.Warning; x.Warning = v }

var _ client.ReportedEnvoy

func _(x *client.ReportedEnvoy) { var v string = x.Node; x.Node = v }
func _(x *client.ReportedEnvoy) { var v netip.Addr = x.Address; x.Address = v }
func _(x *client.ReportedEnvoy) { var v string = x.Machine; x.Machine = v }
func _(x *client.ReportedEnvoy) { var v string = x.Listener; x.Listener = v }
func _(x *client.ReportedEnvoy) { var v time.Time = x.Reported; x.Reported = v }
func _(x *client.ReportedEnvoy) { var v bool = x.Running; x.Running = v }
func _(x *client.ReportedEnvoy) { var v client.EnvoyUsage = x.Usage; x.Usage = v }
func _(x *client.ReportedEnvoy) { var v int = x.Exits; x.Exits = v }
func _(x *client.ReportedEnvoy) { var v string = x.LastExit; x.LastExit = v }
func _(x *client.ReportedEnvoy) { var v string = x.Problem; x.Problem = v }
func _(x *client.ReportedEnvoy) { var v time.Time = x.ProblemSince; x.ProblemSince = v }
func _(x *client.Route)         { var v *client.SiteCertificate = x.Certificate; x.Certificate = v }

var _ client.Setup

func _(x *client.Setup) { var v map[string][]string = x.RoutePolicy; x.RoutePolicy = v }
func _(x *client.Setup) { var v string = x.ACMEDirectory; x.ACMEDirectory = v }
func _(x *client.Setup) { var v string = x.ACMERoots; x.ACMERoots = v }

var _ client.SiteCertificate

func _(x *client.SiteCertificate) { var v string = x.Host; x.Host = v }
func _(x *client.SiteCertificate) { var v string = x.Serial; x.Serial = v }
func _(x *client.SiteCertificate) { var v time.Time = x.ValidFrom; x.ValidFrom = v }
func _(x *client.SiteCertificate) { var v time.Time = x.Expires; x.Expires = v }
func _(x *client.SiteCertificate) { var v time.Time = x.NextOrder; x.NextOrder = v }
func _(x *client.SiteCertificate) { var v bool = x.IsOrdering; x.IsOrdering = v }
func _(x *client.SiteCertificate) { var v client.Acked = x.Envoys; x.Envoys = v }
func _(x *client.SiteCertificate) { var v string = x.LastError; x.LastError = v }
func _(x *client.StateChange)     { var v string = x.Envoy; x.Envoy = v }
func _(x *client.Timeline)        { var v []client.StateChange = x.Envoys; x.Envoys = v }
