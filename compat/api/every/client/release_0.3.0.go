package everyclient

import (
	"context"
	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/fleet"
	"time"
)

// These uses cover the exports of release 0.3.0 that the other files of this package do not.

func _(x *client.Acked) { var v int = x.Unconfirmed; x.Unconfirmed = v }

var _ client.Aftermath

func _(x *client.Aftermath) { var v []client.Override = x.Overrides; x.Overrides = v }
func _(x *client.Aftermath) { var v []client.Machine = x.Invited; x.Invited = v }
func _(x *client.Aftermath) { var v []client.Machine = x.Namesakes; x.Namesakes = v }

const _ = client.AuthorityProofHeader

func _(x *client.Behind)  { var v []string = x.Labels; x.Labels = v }
func _(x *client.Behind)  { var v []string = x.Unconfirmed; x.Unconfirmed = v }
func _(x *client.Changed) { var v fleet.HTTPSettings = x.HTTPSettings; x.HTTPSettings = v }

var _ interface{ Check() error } = *new(client.Changed)
var _ interface{ IsInternal() bool } = *new(client.Changed)
var _ interface{ IsSticky() bool } = *new(client.Changed)
var _ interface{ RetryStatuses() (codes []uint32) } = *new(client.Changed)
var _ interface{ StripsPrefix() bool } = *new(client.Changed)
var _ interface{ Timeout() time.Duration } = *new(client.Changed)
var _ interface {
	CancelInvitation(ctx context.Context, id string) (client.Answer[client.OpenInvitation], error)
} = new(client.Client)
var _ interface {
	Dismiss(ctx context.Context, d client.Dismissal) (client.Answer[[]client.Finding], error)
} = new(client.Client)
var _ interface {
	Invitations(ctx context.Context) (client.Answer[client.OpenInvitations], error)
} = new(client.Client)
var _ interface {
	Settings(ctx context.Context, service string) (client.Answer[client.ServiceSettings], error)
} = new(client.Client)

func _(x *client.ClientLoad)     { var v string = x.Machine; x.Machine = v }
func _(x *client.Deregistration) { var v string = x.Warning; x.Warning = v }

var _ client.Dismissal

func _(x *client.Dismissal) { var v client.Subject = x.Subject; x.Subject = v }
func _(x *client.Dismissal) { var v string = x.Reason; x.Reason = v }
func _(x *client.Finding)   { var v client.Subject = x.Dismiss; x.Dismiss = v }
func _(x *client.Follower)  { var v string = x.Machine; x.Machine = v }
func _(x *client.Follower)  { var v string = x.Server; x.Server = v }

var _ client.FollowerList

func _(x *client.FollowerList)  { var v []client.Follower = x.Clients; x.Clients = v }
func _(x *client.FollowerList)  { var v int = x.Elsewhere; x.Elsewhere = v }
func _(x *client.FollowerList)  { var v []string = x.Unreachable; x.Unreachable = v }
func _(x *client.FollowerQuery) { var v bool = x.All; x.All = v }
func _(x *client.Holders)       { var v []string = x.Labels; x.Labels = v }
func _(x *client.Invite)        { var v string = x.Authority; x.Authority = v }

var _ interface{ AuthorityProof() (string, error) } = *new(client.Invite)

func _(x *client.Machine) { var v time.Time = x.Left; x.Left = v }
func _(x *client.Machine) { var v bool = x.KnowsGossipKey; x.KnowsGossipKey = v }
func _(x *client.Machine) { var v bool = x.You; x.You = v }

var _ client.OpenInvitation

func _(x *client.OpenInvitation) { var v string = x.ID; x.ID = v }
func _(x *client.OpenInvitation) { var v string = x.Server; x.Server = v }
func _(x *client.OpenInvitation) { var v string = x.Role; x.Role = v }
func _(x *client.OpenInvitation) { var v string = x.CreatedBy; x.CreatedBy = v }
func _(x *client.OpenInvitation) { var v int = x.Uses; x.Uses = v }
func _(x *client.OpenInvitation) { var v []string = x.UsedBy; x.UsedBy = v }
func _(x *client.OpenInvitation) { var v string = x.From; x.From = v }
func _(x *client.OpenInvitation) { var v time.Time = x.Until; x.Until = v }

var _ client.OpenInvitations

func _(x *client.OpenInvitations) { var v []client.OpenInvitation = x.Invitations; x.Invitations = v }
func _(x *client.OpenInvitations) { var v []string = x.Unreachable; x.Unreachable = v }
func _(x *client.Options)         { var v func(servers []string) = x.ServersListed; x.ServersListed = v }
func _(x *client.Options)         { var v func() []string = x.MoreServers; x.MoreServers = v }
func _(x *client.Override)        { var v fleet.HTTPSettings = x.HTTPSettings; x.HTTPSettings = v }

var _ interface{ Check() error } = *new(client.Override)
var _ interface{ IsInternal() bool } = *new(client.Override)
var _ interface{ IsSticky() bool } = *new(client.Override)
var _ interface{ RetryStatuses() (codes []uint32) } = *new(client.Override)
var _ interface{ StripsPrefix() bool } = *new(client.Override)
var _ interface{ Timeout() time.Duration } = *new(client.Override)

func _(x *client.Preview) {
	var v map[string]client.BeforeAfter[string] = x.HTTPSettings
	x.HTTPSettings = v
}
func _(x *client.Revocation) { var v *client.Aftermath = x.Aftermath; x.Aftermath = v }
func _(x *client.Route)      { var v string = x.NotOnHTTPS; x.NotOnHTTPS = v }
func _(x *client.Route)      { var v fleet.HTTPSettings = x.HTTPSettings; x.HTTPSettings = v }
func _(x *client.Route)      { var v string = x.SettingsNote; x.SettingsNote = v }

var _ interface{ Check() error } = *new(client.Route)
var _ interface{ IsInternal() bool } = *new(client.Route)
var _ interface{ IsSticky() bool } = *new(client.Route)
var _ interface{ RetryStatuses() (codes []uint32) } = *new(client.Route)
var _ interface{ StripsPrefix() bool } = *new(client.Route)
var _ interface{ Timeout() time.Duration } = *new(client.Route)
var _ client.ServiceSettings

func _(x *client.ServiceSettings) { var v string = x.Service; x.Service = v }
func _(x *client.ServiceSettings) { var v []client.Setting = x.Settings; x.Settings = v }
func _(x *client.ServiceSettings) { var v *client.Override = x.Override; x.Override = v }

var _ client.Setting

func _(x *client.Setting) { var v string = x.Name; x.Name = v }
func _(x *client.Setting) { var v string = x.Value; x.Value = v }
func _(x *client.Setting) { var v string = x.Source; x.Source = v }
func _(x *client.Setting) { var v string = x.Declared; x.Declared = v }
func _(x *client.Setting) { var v int = x.Agree; x.Agree = v }
func _(x *client.Setting) { var v int = x.Of; x.Of = v }

const _ = client.SourceDefault
const _ = client.SourceEndpoints
const _ = client.SourceOperator
const _ = client.SourceServer

var _ client.Subject

func _(x *client.Subject) { var v string = x.Kind; x.Kind = v }
func _(x *client.Subject) { var v string = x.Service; x.Service = v }
func _(x *client.Subject) { var v string = x.Name; x.Name = v }
func _(x *client.Waited)  { var v bool = x.ConnectedOnly; x.ConnectedOnly = v }
