package api

import (
	"net/http"
	"strings"
	"testing"

	"github.com/rollcall-fleet/rollcall/eds/internal/xds/ledger"
	"github.com/rollcall-fleet/rollcall/fleet"
)

func TestApplyWarnsWhenItRemovesARouteThatIsInUse(t *testing.T) {
	const (
		owner   = "/declared/127.0.0.1"
		toOwn   = `{"routes":{"a.test":"myservice"}}`
		warning = "this removes the route a.test, which is in use by "
	)
	for name, tt := range map[string]struct {
		file   string
		change func(*fleet.Member)
		want   string
	}{
		"its service is healthy":     {toOwn, func(*fleet.Member) {}, warning + "myservice:"},
		"its service is down":        {toOwn, func(m *fleet.Member) { m.Endpoint.Health = fleet.Unhealthy }, warning + "myservice:"},
		"its service does not exist": {toOwn, func(m *fleet.Member) { m.Service = "other" }, ""},
		"its service has shut down":  {toOwn, func(m *fleet.Member) { m.Liveness = fleet.Left }, ""},
		"its service claims it":      {toOwn, func(m *fleet.Member) { m.Routes = []fleet.Route{{Host: "a.test", Prefix: "/"}} }, ""},
		"its service claims another": {toOwn, func(m *fleet.Member) { m.Routes = []fleet.Route{{Host: "b.test", Prefix: "/"}} }, warning},
		"its manual list goes too": {
			`{"routes":{"a.test":"legacy"},"services":{"legacy":{"merge":{"hosts":["10.0.0.1:80"]}}}}`, func(*fleet.Member) {}, warning + "legacy:",
		},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRigWithoutClients(t)
			m := upstream()
			tt.change(m)
			r.registry.members = []*fleet.Member{m}
			r.must(http.StatusOK, "PUT", owner, tt.file)
			r.assertWarning("PUT", owner, `{}`, tt.want)
		})
	}
}

func TestApplyWarnsIfAnotherServicesClaimTakesOverARemovedRouteButNotIfTheFileMovesIt(t *testing.T) {
	const owner = "/declared/127.0.0.1"
	for file, want := range map[string]bool{`{}`: true, `{"routes":{"a.test":"other"}}`: false} {
		r := newRigWithThreeEndpoints(t)
		other := r.registry.members[2]
		other.Service, other.Routes = "other", []fleet.Route{{Host: "a.test", Prefix: "/"}}
		r.must(http.StatusOK, "PUT", owner, `{"routes":{"a.test":"myservice"}}`)
		if got := r.must(http.StatusOK, "PUT", owner, file).body; strings.Contains(got, "which is in use by myservice:") != want {
			t.Errorf("applying %s returns %s", file, got)
		}
	}
}

func TestRouteThatTakesAnotherServicesClaimedPathGetsAWarning(t *testing.T) {
	const (
		toOwn   = `{"service":"myservice"}`
		warning = "the route a.test also takes the requests for a.test/api, which other claims\n" +
			"to leave them with that service: rollcall route set a.test/api other"
	)
	newRigWithClaim := func() *rig {
		r := newRigWithThreeEndpoints(t)
		r.restartWith(func(o *Options) { o.Clients = func() []ledger.Client { return nil } })
		other := r.registry.members[2]
		other.Service, other.Routes = "other", []fleet.Route{{Host: "a.test", Prefix: "/api"}}
		return r
	}
	r := newRigWithClaim()
	r.assertWarning("PUT", "/routes/a.test", toOwn, warning)
	r.assertWarning("PUT", "/routes/b.test", toOwn, "") // The conflict is not new.

	newRigWithClaim().assertWarning("PUT", "/declared/127.0.0.1", `{"routes":{"a.test":"myservice"}}`, warning)
	newRigWithClaim().assertWarning("PUT", "/routes/a.test", `{"service":"other"}`, "")
	newRigWithClaim().assertWarning("PUT", "/routes/a.test?prefix=/api", toOwn, "")

	r = newRigWithClaim()
	r.must(http.StatusOK, "PUT", "/routes/a.test?prefix=/api", `{"service":"other"}`)
	r.assertWarning("PUT", "/routes/a.test", toOwn, "")
}
