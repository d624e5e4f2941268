package api

import (
	"testing"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/eds/internal/xds/ledger"
)

func TestRouteGetsNoWarningWhileAnHTTPSEnvoyWaitsForItsFirstCertificate(t *testing.T) {
	const warning = "start Envoy with --dynamic"
	clusters := []ledger.TypeProgress{{Name: "clusters"}}
	received := []client.Received{{Type: "clusters"}}
	for _, tt := range []struct {
		name      string
		local     []ledger.Client
		elsewhere []client.Follower
		want      string
	}{
		{"dynamic HTTPS", []ledger.Client{{Public: true, Kinds: clusters}}, nil, ""},
		{"static HTTPS", []ledger.Client{{Public: true}}, nil, warning},
		{"its own routes", []ledger.Client{{Kinds: clusters}}, nil, warning},
		{"dynamic at another server", nil, []client.Follower{{CanHold: true, Resources: received}}, ""},
		{"its own routes at another server", nil, []client.Follower{{Resources: received}}, warning},
	} {
		t.Run(tt.name, func(t *testing.T) {
			r := newRigWithoutClients(t)
			r.restartWith(func(o *Options) {
				o.Clients = func() []ledger.Client { return tt.local }
				o.FleetClients = listingServers{clients: tt.elsewhere}
			})
			r.assertWarning("PUT", "/routes/a.test", `{"service":"myservice"}`, tt.want)
		})
	}
}
