package override

import (
	"errors"
	"testing"

	"github.com/rollcall-fleet/rollcall/internal/envoyconfig/reserved"
)

func TestOverrideForAReservedServiceNameIsRejected(t *testing.T) {
	s := newStore(t)
	s.reserved = []string{"otel"}
	route := func(services ...string) func(Override, bool) (Override, error) {
		return func(o Override, _ bool) (Override, error) {
			for _, name := range services {
				o.To = append(o.To, Target{Service: name, Weight: 1})
			}
			return o, nil
		}
	}
	drains := func(o Override, _ bool) (Override, error) {
		o.State = Drain
		return o, nil
	}
	for _, e := range []Edit{
		{Key: Key{Service: "otel", Endpoint: "10.0.0.1:80"}, Change: drains},
		{Key: Key{Route: "shop.example.org"}, Change: route("cart", "otel")},
	} {
		if _, _, err := s.Edit(e); !errors.Is(err, reserved.Err) {
			t.Errorf("editing %s returned %v, want reserved.Err", e.Key.Name(), err)
		}
	}
	if _, _, err := s.Edit(Edit{Key: Key{Route: "shop.example.org"}, Change: route("cart")}); err != nil {
		t.Error(err)
	}
	s.reserved = nil
	drain(t, s, Key{Service: "otel", Endpoint: "10.0.0.1:80"}, 0)
	s.reserved = []string{"otel"}
	if _, _, err := s.Revoke(Key{Service: "otel", Endpoint: "10.0.0.1:80"}, "ann", "", nil); err != nil {
		t.Errorf("cannot revoke an override that was created before its name was reserved: %v", err)
	}
}
