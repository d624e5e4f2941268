package envoyconfig

import (
	"net/netip"
	"testing"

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
	for _, l := range []Listener{{Public: true}, {ListenerSettings: proxies}} {
		l.KeepForwardedProto = true
		if b.connectionManager(l, Site{}, false).GetXffNumTrustedHops() != 0 {
			t.Errorf("%+v trusts every caller", l)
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
