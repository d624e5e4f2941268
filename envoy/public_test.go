package envoy

import (
	"net/netip"
	"testing"

	"github.com/rollcall-fleet/rollcall/internal/envoyconfig"
)

func declaresPublic(t *testing.T, o Options) bool {
	t.Helper()
	o.API = DeltaADS
	settings := parsedBootstrap(t, o).GetNode().GetMetadata().GetFields()["rollcall"].GetStructValue()
	return settings.GetFields()[envoyconfig.NodePublic].GetBoolValue()
}

func TestDynamicListenerIsPublicIfOutsidersMayReachIt(t *testing.T) {
	for address, want := range map[string]bool{
		"0.0.0.0": true, "::": true, "::ffff:0.0.0.0": true, "203.0.113.5": true, "2001:db8::5": true,
		"100.63.255.255": true, "100.128.0.0": true, "172.32.0.1": true,

		"127.0.0.1": false, "::1": false, "10.0.0.5": false, "172.17.0.1": false, "192.168.1.5": false, "fd00::5": false,
		"169.254.80.80": false, "fe80::5": false, "100.64.0.1": false, "100.127.255.254": false, "::ffff:100.64.0.1": false,
	} {
		listener := netip.AddrPortFrom(netip.MustParseAddr(address), 10000)
		if got := declaresPublic(t, Options{Dynamic: true, Listener: listener}); got != want {
			t.Errorf("a listener on %s is public: %t, want %t", address, got, want)
		}
		if declaresPublic(t, Options{Dynamic: true, Listener: listener, Private: true}) {
			t.Errorf("a private listener on %s is public", address)
		}
		if declaresPublic(t, Options{Listener: listener}) {
			t.Errorf("a listener on %s with a list of services is public", address)
		}
	}
	if declaresPublic(t, Options{Dynamic: true}) {
		t.Error("the default listener is public")
	}
}

func TestDynamicListenerBehindAProxyIsPublic(t *testing.T) {
	for name, o := range map[string]Options{
		"trusted proxies": {Dynamic: true, TrustedProxies: []netip.Prefix{netip.MustParsePrefix("10.0.0.0/8")}},
		"PROXY protocol":  {Dynamic: true, ProxyProtocol: true},
	} {
		if !declaresPublic(t, o) {
			t.Errorf("a listener with %s is not public", name)
		}
		o.Private = true
		if declaresPublic(t, o) {
			t.Errorf("a private listener with %s is public", name)
		}
	}
}
