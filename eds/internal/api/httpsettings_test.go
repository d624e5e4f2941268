package api

import (
	"strings"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/override"
)

// The settings of a service share one expiry, which "internal" must not inherit from another setting.
func TestInternalAccessRestrictionCannotInheritTheExpiryOfAnotherSetting(t *testing.T) {
	const permanent, temporary = `{"internal":true}`, `{"lb_policy":"random","expires_in":"1h"}`
	for _, tt := range []struct {
		first, second string
		refused       bool
	}{
		{permanent, temporary, true},
		{temporary, permanent, true},
		{permanent, `{"lb_policy":"random"}`, false},
		{permanent, `{"internal":false,"expires_in":"1h"}`, false},
		{temporary, `{"internal":true,"expires_in":null}`, false},
		{`{"internal":true,"expires_in":"1h"}`, `{"lb_policy":"random"}`, false},
	} {
		apply := func(body string, o override.Override) (override.Override, error) {
			p, err := decodePatch([]byte(body))
			if err != nil {
				t.Fatal(err)
			}
			return p.apply(o, "ann", time.Now())
		}
		o, err := apply(tt.first, override.Override{Key: override.Key{Service: "admin", Endpoint: override.SettingsKey}})
		if err != nil {
			t.Fatalf("%s: %v", tt.first, err)
		}
		o.Stamp.Wall = 1
		_, err = apply(tt.second, o)
		if (err != nil) != tt.refused || (err != nil && !strings.HasPrefix(err.Error(), "internal would expire")) {
			t.Errorf("%s after %s: the error is %v", tt.second, tt.first, err)
		}
	}
}
