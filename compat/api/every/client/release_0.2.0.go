package everyclient

import (
	"context"
	"encoding/json"
	"github.com/rollcall-fleet/rollcall/client"
	"net/http"
	"time"
)

// These uses cover the exports of release 0.2.0 that the other files of this package do not.

var _ client.Answer[string]

func _(x *client.Answer[string]) { var v string = x.Value; x.Value = v }
func _(x *client.Answer[string]) { var v json.RawMessage = x.JSON; x.JSON = v }
func _(x *client.Answer[string]) { var v string = x.ETag; x.ETag = v }
func _(x *client.Answer[string]) { var v *client.Preview = x.Preview; x.Preview = v }
func _(x *client.Answer[string]) { var v *client.Waited = x.Waited; x.Waited = v }

var _ client.BeforeAfter[string]

func _(x *client.BeforeAfter[string]) { var v string = x.Before; x.Before = v }
func _(x *client.BeforeAfter[string]) { var v string = x.After; x.After = v }

var _ client.CertificateProblem

func _(x *client.CertificateProblem) { var v string = x.Name; x.Name = v }
func _(x *client.CertificateProblem) { var v string = x.Text; x.Text = v }

var _ client.CertificateReport

func _(x *client.CertificateReport) { var v string = x.Node; x.Node = v }
func _(x *client.CertificateReport) { var v string = x.Listener; x.Listener = v }
func _(x *client.CertificateReport) { var v []client.CertificateProblem = x.Problems; x.Problems = v }

const _ time.Duration = client.CertificatesEvery

func _(x *client.Changed) { var v string = x.Aperture; x.Aperture = v }
func _(x *client.Changed) { var v bool = x.Late; x.Late = v }

var _ interface{ Forward() http.Handler } = new(client.Client)
var _ interface {
	Invite(ctx context.Context, i client.Invite) (client.Answer[client.Invitation], error)
} = new(client.Client)
var _ interface {
	Machines(ctx context.Context) (client.Answer[[]client.Machine], error)
} = new(client.Client)
var _ interface {
	Overview(ctx context.Context, service string) (client.Answer[client.Overview], error)
} = new(client.Client)
var _ interface {
	ReportCertificates(ctx context.Context, r client.CertificateReport) error
} = new(client.Client)
var _ interface {
	RevokeMachine(ctx context.Context, name string) (client.Answer[client.Revocation], error)
} = new(client.Client)
var _ interface {
	Timeline(ctx context.Context, service string, since string) (client.Answer[client.Timeline], error)
} = new(client.Client)
var _ interface {
	Verdict(ctx context.Context) (client.Answer[client.Verdict], error)
} = new(client.Client)
var _ client.Deregistration

func _(x *client.Deregistration) { var v bool = x.Acked; x.Acked = v }
func _(x *client.Deregistration) { var v string = x.Behind; x.Behind = v }
func _(x *client.Finding)        { var v string = x.Then; x.Then = v }
func _(x *client.Finding)        { var v string = x.Name; x.Name = v }
func _(x *client.Finding)        { var v string = x.Because; x.Because = v }
func _(x *client.Finding)        { var v time.Time = x.Since; x.Since = v }
func _(x *client.Followed)       { var v string = x.Denied; x.Denied = v }

var _ client.Holders

func _(x *client.Holders) { var v int = x.Have; x.Have = v }
func _(x *client.Holders) { var v int = x.Of; x.Of = v }
func _(x *client.Holders) { var v []string = x.Nodes; x.Nodes = v }
func _(x *client.Host)    { var v *client.Registered = x.Registered; x.Registered = v }

var _ client.Invitation

func _(x *client.Invitation) { var v string = x.ID; x.ID = v }
func _(x *client.Invitation) { var v string = x.Token; x.Token = v }
func _(x *client.Invitation) { var v string = x.Server; x.Server = v }
func _(x *client.Invitation) { var v string = x.Role; x.Role = v }
func _(x *client.Invitation) { var v int = x.Uses; x.Uses = v }
func _(x *client.Invitation) { var v time.Time = x.Until; x.Until = v }

var _ client.Invite

func _(x *client.Invite) { var v string = x.Role; x.Role = v }
func _(x *client.Invite) { var v string = x.For; x.For = v }
func _(x *client.Invite) { var v int = x.Uses; x.Uses = v }
func _(x *client.Invite) { var v string = x.From; x.From = v }

var _ client.Machine

func _(x *client.Machine) { var v string = x.Name; x.Name = v }
func _(x *client.Machine) { var v string = x.Key; x.Key = v }
func _(x *client.Machine) { var v string = x.Role; x.Role = v }
func _(x *client.Machine) { var v string = x.Address; x.Address = v }
func _(x *client.Machine) { var v string = x.Invitation; x.Invitation = v }
func _(x *client.Machine) { var v time.Time = x.Joined; x.Joined = v }
func _(x *client.Machine) { var v time.Time = x.Until; x.Until = v }
func _(x *client.Machine) { var v *time.Time = x.Revoked; x.Revoked = v }
func _(x *client.Machine) { var v string = x.RevokedBy; x.RevokedBy = v }

var _ client.Mark

func _(x *client.Mark) { var v time.Time = x.At; x.At = v }
func _(x *client.Mark) { var v string = x.Service; x.Service = v }
func _(x *client.Mark) { var v string = x.Text; x.Text = v }
func _(x *client.Mark) { var v string = x.Actor; x.Actor = v }
func _(x *client.Mark) { var v string = x.Reason; x.Reason = v }

const _ = client.MaxCertificateProblems

var _ int64 = client.MaxCertificateProblems

func _(x *client.Member) { var v *client.Registered = x.Registered; x.Registered = v }

var _ client.Outage

func _(x *client.Outage)   { var v string = x.Service; x.Service = v }
func _(x *client.Outage)   { var v time.Time = x.Begin; x.Begin = v }
func _(x *client.Outage)   { var v time.Time = x.End; x.End = v }
func _(x *client.Outage)   { var v string = x.Cause; x.Cause = v }
func _(x *client.Outage)   { var v uint64 = x.Failed; x.Failed = v }
func _(x *client.Outage)   { var v uint64 = x.Estimated; x.Estimated = v }
func _(x *client.Override) { var v string = x.Aperture; x.Aperture = v }

var _ client.Overview

func _(x *client.Overview) { var v time.Time = x.At; x.At = v }
func _(x *client.Overview) { var v int = x.Every; x.Every = v }
func _(x *client.Overview) { var v []client.ServiceOverview = x.Services; x.Services = v }
func _(x *client.Peer)     { var v string = x.API; x.API = v }
func _(x *client.Preview)  { var v *client.Override = x.Replaces; x.Replaces = v }
func _(x *client.Preview)  { var v *client.BeforeAfter[string] = x.Aperture; x.Aperture = v }

var _ client.Registered

func _(x *client.Registered) { var v string = x.By; x.By = v }
func _(x *client.Registered) { var v time.Time = x.Renewed; x.Renewed = v }
func _(x *client.Registered) { var v bool = x.Late; x.Late = v }
func _(x *client.Registered) { var v string = x.Server; x.Server = v }

var _ client.Registration

func _(x *client.Registration) { var v bool = x.Served; x.Served = v }
func _(x *client.Registration) { var v string = x.Cause; x.Cause = v }
func _(x *client.Registration) { var v *client.Acked = x.Acked; x.Acked = v }
func _(x *client.Registration) { var v int = x.Again; x.Again = v }
func _(x *client.Registration) { var v int = x.Expires; x.Expires = v }
func _(x *client.Registration) { var v []string = x.Servers; x.Servers = v }
func _(x *client.Registration) { var v []string = x.Earlier; x.Earlier = v }

var _ client.Revocation

func _(x *client.Revocation) { var v client.Machine = x.Machine; x.Machine = v }
func _(x *client.Revocation) { var v string = x.Key; x.Key = v }

var _ client.Seen

func _(x *client.Seen)    { var v client.Finding = x.Finding; x.Finding = v }
func _(x *client.Seen)    { var v []string = x.SeenBy; x.SeenBy = v }
func _(x *client.Service) { var v []client.Host = x.Lost; x.Lost = v }

var _ client.ServiceOverview

func _(x *client.ServiceOverview) { var v string = x.Name; x.Name = v }
func _(x *client.ServiceOverview) { var v int = x.Served; x.Served = v }
func _(x *client.ServiceOverview) { var v int = x.Of; x.Of = v }
func _(x *client.ServiceOverview) { var v int = x.Out; x.Out = v }
func _(x *client.ServiceOverview) { var v []client.ZoneOverview = x.Zones; x.Zones = v }
func _(x *client.ServiceOverview) { var v float64 = x.Each; x.Each = v }
func _(x *client.ServiceOverview) { var v *float64 = x.Failed; x.Failed = v }
func _(x *client.ServiceOverview) { var v []uint32 = x.Done; x.Done = v }
func _(x *client.ServiceOverview) { var v []uint32 = x.Failures; x.Failures = v }
func _(x *client.ServiceOverview) { var v string = x.Bar; x.Bar = v }
func _(x *client.ServiceOverview) { var v []string = x.Set; x.Set = v }
func _(x *client.Terms)           { var v string = x.Also; x.Also = v }

var _ client.Timeline

func _(x *client.Timeline) { var v time.Time = x.Since; x.Since = v }
func _(x *client.Timeline) { var v []client.Outage = x.Outages; x.Outages = v }
func _(x *client.Timeline) { var v []client.Mark = x.Marks; x.Marks = v }

var _ client.Traffic

func _(x *client.Traffic) { var v float64 = x.Each; x.Each = v }
func _(x *client.Traffic) { var v *float64 = x.Failed; x.Failed = v }

var _ client.Verdict

func _(x *client.Verdict) { var v client.Status = x.Status; x.Status = v }
func _(x *client.Verdict) { var v []client.Seen = x.Problems; x.Problems = v }
func _(x *client.Verdict) { var v []client.Seen = x.Notes; x.Notes = v }
func _(x *client.Verdict) { var v client.Traffic = x.Requests; x.Requests = v }
func _(x *client.Verdict) { var v []client.Server = x.Unheard; x.Unheard = v }
func _(x *client.Why)     { var v client.Tags = x.Tags; x.Tags = v }
func _(x *client.Why)     { var v *client.Registered = x.Registered; x.Registered = v }
func _(x *client.Why)     { var v *client.Holders = x.Holders; x.Holders = v }

var _ client.ZoneOverview

func _(x *client.ZoneOverview) { var v string = x.Region; x.Region = v }
func _(x *client.ZoneOverview) { var v string = x.Zone; x.Zone = v }
func _(x *client.ZoneOverview) { var v int = x.Served; x.Served = v }
func _(x *client.ZoneOverview) { var v int = x.Of; x.Of = v }
func _(x *client.ZoneOverview) { var v int = x.Out; x.Out = v }
func _(x *client.ZoneOverview) { var v int = x.Unproven; x.Unproven = v }
