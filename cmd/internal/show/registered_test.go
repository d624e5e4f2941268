package show

import (
	"io"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/client"
)

func TestEndpointsOfAnAgentSayWhereTheyRun(t *testing.T) {
	shop := testHost(1, func(h *client.Host) { h.Tags.Further = map[string]string{"machine": "web-1", "container": "shop-1"} })
	assertOutput(t, `
ENDPOINT     STATE  SINCE  SERVED  ACKED  MACHINE  CONTAINER  WEIGHT  ID        ZONE  STARTED
10.0.0.1:80  up     3m     yes     2/3    web-1    shop-1     10      10c3a1b2  a     60m
10.0.0.2:80  up     3m     yes     2/3    -        -          10      20c3a1b2  a     60m
`, func(w io.Writer) error {
		return Hosts(w, now, map[string]client.Service{"shop": {Served: 2, Of: 2, Hosts: []client.Host{shop, testHost(2, func(*client.Host) {})}}}, false)
	})
	assertOutput(t, `
shop 10.0.0.1:80 is up: it answers
  state   healthy
  runs    in container shop-1 on machine web-1
  probe   this EDS server does not probe it
  gossip  no member has this address
  Envoys  none subscribes to the service
`, func(w io.Writer) error {
		return Why(w, now, client.Why{Service: "shop", Host: shop.Addr(), Served: true, State: "healthy", Condition: client.ConditionUp, Cause: "it answers", Tags: shop.Tags})
	})
}

func TestEndpointSaysWhoHasRegisteredItAndWhen(t *testing.T) {
	for want, r := range map[string]client.Registered{
		"by alice, renewed 5s ago":                 {By: "alice", Renewed: now.Add(-5 * time.Second)},
		"by alice, not renewed for 9m":             {By: "alice", Renewed: now.Add(-9 * time.Minute), Late: true},
		"by alice, not renewed":                    {By: "alice", Late: true},
		"by alice, renewed at EDS server 11111111": {By: "alice", Server: "11111111-2222-4333-8444-555555555555"},
	} {
		if got := describeRegistration(now, r); got != want {
			t.Errorf("%+v is shown as %q, want %q", r, got, want)
		}
	}
}

func TestHostsSayWhoHasRegisteredThemAndWhen(t *testing.T) {
	by := &client.Registered{By: "alice", Renewed: now.Add(-5 * time.Second)}
	hosts := []client.Host{testHost(1, func(*client.Host) {}), testHost(2, func(h *client.Host) { h.Registered = by }), testHost(3, func(*client.Host) {})}
	assertOutput(t, `
ENDPOINT     STATE  SINCE  SERVED  ACKED  WEIGHT  ID        ZONE  STARTED  REGISTERED
10.0.0.1:80  up     3m     yes     2/3    10      10c3a1b2  a     60m      -
10.0.0.2:80  up     3m     yes     2/3    10      20c3a1b2  a     60m      by alice, renewed 5s ago
10.0.0.3:80  up     3m     yes     2/3    10      30c3a1b2  a     60m      -
`, func(w io.Writer) error {
		return Hosts(w, now, map[string]client.Service{"shop": {Served: 3, Of: 3, Hosts: hosts}}, false)
	})
}
