package regapi

import (
	"net/netip"
	"testing"
)

func FuzzHost(f *testing.F) {
	for _, seed := range []string{"localhost", "[::1]:80", "evil.example", "127.0.0.1.", "[::ffff:127.0.0.1]", ":", "localhost:1:2", "%00", "LOCALHOST."} {
		f.Add(seed)
	}
	p := NewBrowserFilter(netip.MustParseAddr("10.0.0.1"), nil)
	f.Fuzz(func(t *testing.T, host string) {
		if !p.AllowsHost(host) {
			return
		}
		name := normalizeHost(HostOf(host))
		ip, err := netip.ParseAddr(name)
		if name != "localhost" && (err != nil || (!ip.Unmap().IsLoopback() && ip.Unmap().String() != "10.0.0.1")) {
			t.Errorf("%q is allowed", host)
		}
	})
}
