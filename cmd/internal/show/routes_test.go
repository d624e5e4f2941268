package show

import (
	"io"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/client"
)

func TestClaimsThatAreNotFollowedAreBesideTheirRouteOrBelowAll(t *testing.T) {
	r := client.Routes{
		Routes: []client.Route{
			{Host: "h", Prefix: "/", Service: "shop", Source: "signed", Since: now.Add(-time.Minute), Clients: client.Acked{Have: 1, Of: 2}},
			{Host: "shop", Prefix: "/", Service: "shop", Source: "name", Since: now.Add(-time.Hour)},
		},
		Conflicts: []client.RouteConflict{
			{Host: "h", Prefix: "/", Service: "cart", Has: "shop", Reason: "shop has h already"},
			{Host: "h", Prefix: "/api", Service: "cart", Has: "shop", Reason: "shop has h already"},
			{Host: "other", Prefix: "/", Service: "cart", Reason: "cart has no key"},
		},
	}
	assertOutput(t, `
HOST  PATH  SERVICE  BY              ACKED  SINCE  ENDS
h     /     shop     member, signed  1/2    60s    -
    cart also claims it: shop has h already
shop  /     shop     its name        0/0    60m    -
h/api: cart does not get it: shop has h already
other: cart does not get it: cart has no key
`, func(w io.Writer) error { return Routes(w, now, r) })
}
