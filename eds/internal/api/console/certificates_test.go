package console

import (
	"testing"
	"time"
)

func TestRoutesPageShowsTheCertificateStatusOfEachRoute(t *testing.T) {
	t.Parallel()
	route := func(host string, certificate object) object {
		return object{
			"host": host, "prefix": "/", "service": "shop", "source": "operator",
			"clients": object{"have": 2, "of": 2}, "certificate": certificate,
		}
	}
	c := openShop(t, "#/routes", object{"routes": object{"conflicts": []object{}, "routes": []object{
		route("shop.example.org", object{"expires": ago(-84 * time.Hour), "next_order": ago(0), "envoys": object{"have": 1, "of": 2}}),
		route("cart.example.org", object{"next_order": ago(0), "envoys": object{"have": 0, "of": 2}, "last_error": "<b>not in DNS"}),
	}}})
	c.shows("valid for 3d")
	c.shows("on 1 of 2 Envoys")
	c.shows("none yet: <b>not in DNS")
}
