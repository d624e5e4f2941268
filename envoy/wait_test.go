package envoy_test

import (
	"regexp"
	"testing"

	"github.com/rollcall-fleet/rollcall/envoy"
)

func TestInitialFetchTimeoutIsDisabledOnlyIfWaitForEDSIsSet(t *testing.T) {
	https := &envoy.HTTPS{Certificates: []envoy.Certificate{{Names: []string{"example.org"}, Chain: "a.crt", Key: "a.key"}}}
	timeout := regexp.MustCompile(`initial_fetch_timeout: (\S+)`)
	for _, o := range []envoy.Options{
		{API: envoy.REST}, {API: envoy.DeltaADS, Dynamic: true}, {API: envoy.DeltaADS, Dynamic: true, HTTPS: https},
	} {
		for waits, want := range map[bool]string{false: "15s", true: "0s"} {
			o.WaitForEDS = waits
			bootstrap, err := envoy.Bootstrap(o)
			found := timeout.FindAllStringSubmatch(string(bootstrap), -1)
			if len(found) == 0 {
				t.Fatalf("%+v has no timeout: %v", o, err)
			}
			for _, match := range found {
				if match[1] != want {
					t.Errorf("%+v has the timeout %s, want %s", o, match[1], want)
				}
			}
		}
	}
}
