package api

import (
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/override"
)

// The duration is kept even if the clock was set since.
func TestOverrideKeepsItsExpiryIfAPatchDoesNotSpecifyOne(t *testing.T) {
	now := time.Now()
	p, err := decodePatch([]byte(`{"state":"drain","expires_in":"1h"}`))
	if err != nil {
		t.Fatal(err)
	}
	key := override.Key{Service: "web", Endpoint: "10.0.0.1:80"}
	made, err := p.apply(override.Override{Key: key}, "ann", now)
	if err != nil || made.For != time.Hour || !made.Until.Equal(override.WallTime(now).Add(time.Hour)) {
		t.Fatalf("the override lasts %s until %s (%v), want one hour", made.For, made.Until, err)
	}
	made.Stamp.Wall = 1
	p, _ = decodePatch([]byte(`{"reason":"disk errors"}`))
	changed, err := p.apply(made, "ann", now.Add(time.Minute))
	if err != nil || changed.For != time.Hour || !changed.Until.Equal(made.Until) {
		t.Errorf("after a change of reason, the override lasts %s until %s (%v), want the same expiry",
			changed.For, changed.Until, err)
	}
	p, _ = decodePatch([]byte(`{"expires_in":null}`))
	forever, err := p.apply(made, "ann", now)
	if err != nil || forever.For != 0 || !forever.Until.IsZero() {
		t.Errorf("after expires_in=null, the override lasts %s until %s (%v), want no expiry", forever.For, forever.Until, err)
	}
}
