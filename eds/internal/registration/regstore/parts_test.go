package regstore

import (
	"encoding/json"
	"testing"
	"time"
)

// namedRequest registers the service shop under a name. Its Note holds the value of the part "maintenance", which such a
// request does not state.
func namedRequest(name string) Request {
	req := newRequest("shop", "alice", "")
	req.Lease = Lease{Names: []string{name}, TTL: time.Minute, Note: json.RawMessage("false")}
	req.Parts = map[string]bool{"service": true, "maintenance": false}
	return req
}

// takeMaintenance is the CombineFunc for the registrations of namedRequest.
func takeMaintenance(base, other Registration, _ []string) (Request, error) {
	req := namedRequest(base.name())
	req.Note = other.Note
	return req, nil
}

func TestMaintenanceFromACutOffServerAppliesOnlyToTheRegistrationThatItWasSetFor(t *testing.T) {
	for name, tt := range map[string]struct {
		meanwhile       func(t *testing.T, a, b *Store)
		wantMaintenance string
	}{
		"the registration continues": {func(*testing.T, *Store, *Store) {}, "true"},
		"another name replaced it":   {func(t *testing.T, a, _ *Store) { put(t, a, namedRequest("shop-2")) }, "false"},
		"it was deregistered": {func(t *testing.T, _, b *Store) {
			b.DrainOutbox() // The change is lost in the partition, and anti-entropy delivers only the tombstone.
			endInstance(t, b, "", Ended)
		}, "false"},
	} {
		t.Run(name, func(t *testing.T) {
			withTwoStores(t, func(t *testing.T, a, b *Store, send func()) {
				a.opts.Combine, b.opts.Combine = takeMaintenance, takeMaintenance
				put(t, a, namedRequest("shop-1"))
				send()

				time.Sleep(time.Second)
				maintenance := namedRequest("shop-1")
				maintenance.Amends, maintenance.Note = true, json.RawMessage("true")
				maintenance.Parts = map[string]bool{"service": false, "maintenance": true}
				put(t, b, maintenance)
				time.Sleep(time.Second)
				tt.meanwhile(t, a, b)
				time.Sleep(time.Second)
				put(t, a, namedRequest("shop-1"))
				send()

				wantActive(t, a, b, "shop")
				for _, s := range []*Store{a, b} {
					if r, _, _ := s.Find("shop-1"); string(r.Note) != tt.wantMaintenance {
						t.Errorf("maintenance is %s at server %d, want %s", r.Note, s.opts.Self[0], tt.wantMaintenance)
					}
				}
			})
		})
	}
}
