package everyclient

import (
	"context"
	"github.com/rollcall-fleet/rollcall/client"
)

// These uses cover the exports of release 0.7.0 that the other files of this package do not.

func _(x *client.Answer[string]) { var v []string = x.Warnings; x.Warnings = v }

var _ interface {
	Drain(ctx context.Context, service string, host string, terms client.Terms) (client.Answer[client.HostOverride], error)
} = new(client.Client)

func _(x *client.Finding) { var v string = x.IfIntended; x.IfIntended = v }
func _(x *client.Host)    { var v string = x.Failing; x.Failing = v }
func _(x *client.Options) { var v bool = x.Machine; x.Machine = v }
func _(x *client.Why)     { var v string = x.Failing; x.Failing = v }
