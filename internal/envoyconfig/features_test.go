package envoyconfig

import (
	"net/netip"
	"strings"
	"testing"

	"google.golang.org/protobuf/encoding/prototext"
	"google.golang.org/protobuf/proto"

	"github.com/rollcall-fleet/rollcall/internal/testutil/golden"
)

// An EDS server gives Envoy the format, and another release's `rollcall envoy run` may read the records.
func TestEncodedStructsKeepTheirFormat(t *testing.T) {
	golden.Formats(t, "testdata/structs.golden", golden.JSON, Failure{})
}

func TestKeepForwardedProtoDoesNotOverrideStricterSettings(t *testing.T) {
	var b Builder
	proxies := ListenerSettings{TrustedProxies: []netip.Prefix{netip.MustParsePrefix("10.0.0.0/8")}}
	for _, l := range []Listener{{Public: true}, {DistrustCallers: true}, {ListenerSettings: proxies}} {
		l.KeepForwardedProto = true
		if b.connectionManager(l, Site{}, false).GetXffNumTrustedHops() != 0 {
			t.Errorf("%+v trusts every caller", l)
		}
	}
}

// An Envoy that does not ask must keep its listener, because a change would close its long connections.
func TestPlainListenerOverwritesTheCallersAddressOnlyOnRequest(t *testing.T) {
	for _, asks := range []bool{false, true} {
		l := Listener{TrustedProxies: []netip.Prefix{netip.MustParsePrefix("10.0.0.0/8")}, DistrustCallers: asks}
		for _, fromTrustedProxy := range []bool{false, true} {
			var b Builder
			config := prototext.Format(b.connectionManager(l, Site{}, fromTrustedProxy))
			if got := strings.Contains(config, "OVERWRITE_IF_EXISTS_OR_ADD"); got != asks {
				t.Errorf("asks: %t, from a trusted proxy: %t, overwrites: %t", asks, fromTrustedProxy, got)
			}
		}
	}
}

func TestListenerWithJSONLogsAlwaysHasTheSameBytes(t *testing.T) {
	var b Builder
	l := Listener{AccessLog: true, JSONLog: true, FailureLog: true}
	first := b.Listener(l)
	for range 10 {
		if !proto.Equal(first, b.Listener(l)) { // This compares the bytes of each Any.
			t.Fatal("two encodings of the listener differ")
		}
	}
}
