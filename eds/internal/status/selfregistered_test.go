package status_test

import (
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/google/uuid"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
	"github.com/rollcall-fleet/rollcall/eds/internal/reports/observed"
	"github.com/rollcall-fleet/rollcall/eds/internal/status"
	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/agentproto"
)

func TestLabelsThatHaveNoEffectAreReportedWithTheirContainer(t *testing.T) {
	const (
		note    = "note label web-1/shop-1: shop: container shop-1 on machine web-1: "
		problem = "problem exposed web-1/shop-1: shop is not internal, despite the label rollcall.internal of container shop-1 on machine web-1: "
		rest    = " at 10.0.0.7:9000; register it in only one way"
		itself  = "its labels have no effect, because its application has registered itself" + rest
		most    = "its labels other than rollcall.route, rollcall.internal and rollcall.forward-auth have no effect, because "
		member  = note + most + "its application has registered itself" + rest
	)
	internal := fleet.HTTPSettings{Internal: "true"}
	required := fleet.HTTPSettings{ForwardAuth: fleet.LoginRequired}
	for _, tt := range []struct {
		name     string
		overHTTP bool // Otherwise the application is a gossip member.
		change   func(labels, app *fleet.Member)
		want     string
	}{
		{"over HTTP", true, func(_, _ *fleet.Member) {}, note + itself},
		{"only the labels are internal", true, func(labels, _ *fleet.Member) { labels.Settings = internal }, problem + itself},
		{"both are internal", true, func(labels, app *fleet.Member) { labels.Settings, app.Settings = internal, internal }, note + itself},
		{"the labels have another service", true, func(labels, _ *fleet.Member) { labels.Service, labels.Settings = "admin", internal }, problem + itself},
		{"only the labels require a login", true, func(labels, _ *fleet.Member) { labels.Settings = required },
			"problem unprotected web-1/shop-1: shop has no login, despite the label rollcall.forward-auth of container shop-1 on machine web-1: " + itself},
		{"both require a login", true, func(labels, app *fleet.Member) { labels.Settings, app.Settings = required, required }, note + itself},
		{"a member", false, func(_, _ *fleet.Member) {}, member},
		{"a member and internal labels", false, func(labels, _ *fleet.Member) { labels.Settings = internal }, member},
		{"a later registrar", false, func(_, app *fleet.Member) { app.Probe.OnBehalf = true },
			note + most + "rollcall run or rollcall register has registered its application" + rest},
		{"a member of another service", false, func(_, app *fleet.Member) { app.Service = "other" }, ""},
		{"a member that has left", false, func(_, app *fleet.Member) { app.Liveness = fleet.Left }, ""},
		{"a container that has exited", false, func(labels, _ *fleet.Member) { labels.Registered.Refused = true }, ""},
		{"a container that is draining", false, func(labels, _ *fleet.Member) { labels.Endpoint.Health = fleet.Draining }, ""},
		{"a container that was rejected", false, func(labels, _ *fleet.Member) { labels.Service, labels.Quarantine = "admin", "no key" }, ""},
		{"no container", false, func(labels, _ *fleet.Member) { labels.Registered.Watched = false }, ""},
	} {
		now := time.Now()
		app := &fleet.Member{
			ID: uuid.UUID{1}, Role: fleet.RoleUpstream, Liveness: fleet.Alive, Service: "shop", Started: now,
			Endpoint: fleet.Endpoint{Addr: netip.MustParseAddrPort("10.0.0.7:9000"), Weight: 1, Health: fleet.Healthy},
		}
		labels := new(*app)
		labels.ID = uuid.UUID{2}
		labels.Started = now.Add(-time.Minute)
		labels.Probe.OnBehalf = true
		labels.Registered = fleet.Registered{By: "10.0.0.7", Watched: true}
		labels.Endpoint.Tags = map[string]string{agentproto.TagMachine: "web-1", agentproto.TagContainer: "shop-1"}
		tt.change(labels, app)

		in, members := status.Input{Now: now}, []*fleet.Member{app, labels}
		if tt.overHTTP {
			app.Registered.By = "10.0.0.7"
			app.Probe.OnBehalf = true
			members = members[:1]
			in.Agents = []observed.AgentReport{{SelfRegistered: []observed.SelfRegisteredContainer{{Labels: labels, Application: app}}}}
		}
		in.Snapshot, _ = registry.New(registry.Options{}).Decide(registry.Input{Now: now, Settled: true, Members: members})
		result := status.Evaluate(in)
		var got, want []string
		for severity, findings := range map[string][]client.Finding{"problem": result.Problems, "note": result.Notes} {
			for _, f := range findings {
				if f.Kind == "label" || f.Kind == "exposed" || f.Kind == "unprotected" {
					got = append(got, severity+" "+f.Kind+" "+f.Name+": "+f.Text)
				}
			}
		}
		if tt.want != "" {
			want = []string{tt.want}
		}
		if !slices.Equal(got, want) {
			t.Errorf("%s: the findings are %q, want %q", tt.name, got, want)
		}
	}
}
