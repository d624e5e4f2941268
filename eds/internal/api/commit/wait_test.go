package commit

import (
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/override"
	"github.com/rollcall-fleet/rollcall/eds/internal/registry/registrytest"
)

// A question without an address is confirmed at once, even for a client from which the service is withheld.
func TestWaitForAServiceWithoutKnownEndpointsAsksAboutItsAssignment(t *testing.T) {
	for name, tt := range map[string]struct {
		keys         []string
		warmup       time.Duration
		wantsAddress bool
	}{
		"a split":                  {keys: []string{override.SplitKey}, wantsAddress: true},
		"a list":                   {keys: []string{""}, wantsAddress: true},
		"the drain of a container": {keys: []string{"shop-1@web-1"}, wantsAddress: true},
		"a warm-up":                {keys: []string{override.SettingsKey}, warmup: time.Minute, wantsAddress: true},
		"a split and a setting":    {keys: []string{override.SplitKey, override.SettingsKey}, wantsAddress: true},
		"a setting of the cluster": {keys: []string{override.SettingsKey}},
	} {
		var write Pending
		for _, endpoint := range tt.keys {
			write.keys = append(write.keys, override.Key{Service: "shop", Endpoint: endpoint})
		}
		shop := registrytest.Service("shop")
		shop.Warmup = tt.warmup
		if q := write.question(registrytest.Settled(shop), 0); (len(q.NotServed) > 0) != tt.wantsAddress {
			t.Errorf("%s: the question is %+v", name, q)
		}
	}
}
