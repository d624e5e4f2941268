package override

import "testing"

// A request needs the stamp to wait until all servers have received its write, which may be a revocation.
func TestWritingOrRevokingAnOverrideUpdatesItsTimestamp(t *testing.T) {
	s := newStore(t)
	k := Key{Service: "web", Endpoint: "10.0.0.7:8081"}
	if stamp, _ := s.StampOf(k.ID()); !stamp.IsZero() {
		t.Errorf("an unknown override has the stamp %s, want zero", stamp)
	}
	for _, next := range []Override{{State: Drain}, {Revoked: true}} {
		made, revision, err := s.Edit(Edit{Key: k, Change: func(Override, bool) (Override, error) { return next, nil }})
		if err != nil {
			t.Fatal(err)
		}
		if stamp, at := s.StampOf(k.ID()); stamp != made.Stamp || at != revision {
			t.Errorf("%+v: stamp %s at revision %d, want %s at %d", next, stamp, at, made.Stamp, revision)
		}
	}
}
