package overridejson

import (
	"strings"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/override"
)

// The duration is kept even if the clock was set since.
func TestOverrideKeepsItsExpiryIfAPatchDoesNotSpecifyOne(t *testing.T) {
	now := time.Now()
	p, err := DecodePatch([]byte(`{"state":"drain","expires_in":"1h"}`))
	if err != nil {
		t.Fatal(err)
	}
	key := override.Key{Service: "web", Endpoint: "10.0.0.1:80"}
	made, err := p.Apply(override.Override{Key: key}, "ann", now)
	if err != nil || made.For != time.Hour || !made.Until.Equal(override.WallTime(now).Add(time.Hour)) {
		t.Fatalf("the override lasts %s until %s (%v), want one hour", made.For, made.Until, err)
	}
	made.Stamp.Wall = 1
	p, _ = DecodePatch([]byte(`{"reason":"disk errors"}`))
	changed, err := p.Apply(made, "ann", now.Add(time.Minute))
	if err != nil || changed.For != time.Hour || !changed.Until.Equal(made.Until) {
		t.Errorf("after a change of reason, the override lasts %s until %s (%v), want the same expiry",
			changed.For, changed.Until, err)
	}
	p, _ = DecodePatch([]byte(`{"expires_in":null}`))
	forever, err := p.Apply(made, "ann", now)
	if err != nil || forever.For != 0 || !forever.Until.IsZero() {
		t.Errorf("after expires_in=null, the override lasts %s until %s (%v), want no expiry", forever.For, forever.Until, err)
	}
}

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
			p, err := DecodePatch([]byte(body))
			if err != nil {
				t.Fatal(err)
			}
			return p.Apply(o, "ann", time.Now())
		}
		o, err := apply(tt.first, override.Override{Service: "admin", Endpoint: override.SettingsKey})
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
