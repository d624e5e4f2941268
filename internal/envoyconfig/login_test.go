package envoyconfig_test

import (
	"bytes"
	"net/netip"
	"testing"

	routev3 "github.com/envoyproxy/go-control-plane/envoy/config/route/v3"

	"github.com/rollcall-fleet/rollcall/internal/envoyconfig"
)

// A mark without the filter would let every request through, and the filter without the mark would refuse them all.
func TestOnlyAListenerThatAsksForLoginsGetsTheFilterAndTheMark(t *testing.T) {
	var b envoyconfig.Builder
	route := envoyconfig.Route("wiki")
	b.RequireLogin(route, "gate", "/check")
	key := []byte(route.GetMatch().GetFilterState()[0].GetKey())
	for name, tt := range map[string]struct {
		asks   bool
		routes *routev3.RouteConfiguration
		want   bool
	}{
		"asks":               {asks: true, want: true},
		"does not ask":       {},
		"has its own routes": {asks: true, routes: &routev3.RouteConfiguration{}},
	} {
		l := envoyconfig.Listener{Address: netip.MustParseAddrPort("127.0.0.1:80"), Routes: tt.routes,
			ForwardAuth: tt.asks}
		filters := b.Listener(l).GetFilterChains()[0].GetFilters()
		hasMark := len(filters) == 2 && bytes.Contains(filters[0].GetTypedConfig().GetValue(), key)
		hasFilter := bytes.Contains(filters[len(filters)-1].GetTypedConfig().GetValue(), []byte("ext_authz"))
		if hasMark != tt.want || hasFilter != tt.want {
			t.Errorf("%s: the mark is %t and the filter %t, want %t", name, hasMark, hasFilter, tt.want)
		}
	}
}
