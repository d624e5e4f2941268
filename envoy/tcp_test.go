package envoy

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/rollcall-fleet/rollcall/internal/envoyconfig"
)

func tcpTo(service string, addrs ...string) (listeners []TCPListener) {
	for _, addr := range addrs {
		listeners = append(listeners, TCPListener{Address: netip.MustParseAddrPort(addr), Service: service})
	}
	return listeners
}

func TestNodeMetadataOmitsTheTCPServiceListIfItIsTooLarge(t *testing.T) {
	for services, wantListed := range map[int]int{2: 2, 300: 0} {
		o := Options{API: DeltaADS, Dynamic: true}
		for i := range services {
			o.TCP = append(o.TCP, tcpTo(fmt.Sprint("database-shard-", i), fmt.Sprint("127.0.0.1:", 20000+i))...)
		}
		settings := parsedBootstrap(t, o).GetNode().GetMetadata().GetFields()["rollcall"].GetStructValue().GetFields()
		if listed := len(settings["tcp"].GetListValue().GetValues()); listed != wantListed || settings["listen"] == nil {
			t.Errorf("with %d services, the settings are %v", services, settings)
		}
		if hasMoreDraws := settings["more_draws"].GetBoolValue(); hasMoreDraws != (wantListed > 0) {
			t.Errorf("with %d services, more_draws is %t, but it is safe only together with the list", services, hasMoreDraws)
		}
	}
}

func TestFeatureFlagsNeverEvictOtherKeysFromSizeLimitedNodeMetadata(t *testing.T) {
	o := Options{API: DeltaADS, Dynamic: true, LeanEndpoints: true}
	for i := range 300 {
		o.TCP = append(o.TCP, tcpTo(fmt.Sprint("database-shard-", i), fmt.Sprint("127.0.0.1:", 20000+i))...)
		plain, withFeatures := builder{Options: o.withDefaults()}, builder{Options: o.withDefaults()}
		withFeatures.FailureLog, withFeatures.ErrorHeaders, withFeatures.KeepForwardedProto = true, true, true
		metadata := withFeatures.nodeMetadata()
		if size := proto.Size(metadata); size > envoyconfig.MaxNodeSettingsBytes {
			t.Errorf("with %d services, the metadata has %d bytes", len(o.TCP), size)
		}
		settings := metadata.GetFields()["rollcall"].GetStructValue().GetFields()
		for key := range plain.nodeMetadata().GetFields()["rollcall"].GetStructValue().GetFields() {
			// An Envoy without more_draws loses no feature, so that key comes last.
			if settings[key] == nil && key != envoyconfig.NodeMoreDraws {
				t.Errorf("with %d services, the features displace %s", len(o.TCP), key)
			}
		}
	}
}

func TestMoreDrawsNeverEvictsTheOptionalSettings(t *testing.T) {
	o := Options{API: DeltaADS, Dynamic: true}
	for i := range 400 {
		o.TCP = append(o.TCP, tcpTo(fmt.Sprint("shard-", i), fmt.Sprint("127.0.0.1:", 20000+i))...)
		b := builder{Options: o.withDefaults()}
		b.FailureLog = true
		settings := b.nodeMetadata().GetFields()["rollcall"].GetStructValue().AsMap()
		delete(settings, envoyconfig.NodeMoreDraws)
		before := len(settings)
		envoyconfig.AddIfFits(settings, b.optionalNodeSettings())
		if len(settings) != before {
			t.Errorf("with %d services, the optional settings would fit without more_draws", len(o.TCP))
		}
	}
}

func TestInvalidTCPListenersAreRejected(t *testing.T) {
	for _, tt := range []struct {
		listeners []TCPListener
		want      string
	}{
		{[]TCPListener{{Service: "cache"}}, "want ip:port"},
		{tcpTo("cache", "127.0.0.1:0"), "other than 0"},
		{tcpTo("", "127.0.0.1:6379"), "service name is empty"},
		{tcpTo("xds_cluster", "127.0.0.1:6379"), "reserved"},
		{tcpTo("cache", DefaultListener), "overlaps"},
		{tcpTo("cache", "0.0.0.0:9901"), "overlaps"},
		{tcpTo("cache", "127.0.0.1:6379", "[::ffff:127.0.0.1]:6379"), "overlaps"},
		{tcpTo("cache", "[::]:6379", "127.0.0.1:6379"), "overlaps"},
	} {
		if _, err := Bootstrap(Options{API: DeltaADS, Dynamic: true, TCP: tt.listeners}); err == nil || !strings.Contains(err.Error(), tt.want) {
			t.Errorf("%v: the error is %v, want %q", tt.listeners, err, tt.want)
		}
	}
	if _, err := Bootstrap(Options{API: DeltaADS, TCP: tcpTo("cache", "127.0.0.1:6379")}); err == nil {
		t.Error("a bootstrap that is not dynamic accepted a TCP listener")
	}
}

func TestDynamicBootstrapIncludesTCPListenersWithOrWithoutHTTPS(t *testing.T) {
	https := &HTTPS{Certificates: []Certificate{{Chain: "chain.pem", Key: "key.pem"}}}
	for name, o := range map[string]Options{
		"plain":         {},
		"HTTPS":         {HTTPS: https},
		"watched HTTPS": {HTTPS: https, Followed: Followed{Listeners: "listeners.json"}},
	} {
		o.API, o.Dynamic, o.TCP = DeltaADS, true, tcpTo("cache", "0.0.0.0:6379", "[::1]:6379")
		yaml, err := Bootstrap(o)
		if err != nil || strings.Count(string(yaml), "cluster: cache\n") != 2 || strings.Count(string(yaml), " idle_timeout: 0s\n") != 2 {
			t.Errorf("%s: want two listeners without an idle timeout, got %v:\n%s", name, err, yaml)
		}
	}
}
