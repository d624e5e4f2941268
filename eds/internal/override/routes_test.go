package override

import (
	"errors"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/override/split"
)

var (
	shop     = Key{Route: "shop.example.org/api"}
	settings = Key{Service: "web", Endpoint: SettingsKey}
	halves   = &split.Split{Tag: "version", Groups: []split.Group{{Value: "1", Share: split.Whole / 2}, {Rest: true, Share: split.Whole / 2}}}
)

// set stores an override as it is.
func set(t *testing.T, s *Store, o Override) Override {
	t.Helper()
	made, _, err := s.Edit(Edit{Key: o.Key, Actor: "ann", Change: func(Override, bool) (Override, error) { return o, nil }})
	if err != nil {
		t.Fatal(err)
	}
	return made
}

func TestInvalidOverridesOfRoutesOrServiceSettingsAreRejected(t *testing.T) {
	to := []Target{{"a", 95}, {"b", 5}}
	for name, tt := range map[string]struct {
		o    Override
		want string // Empty if the override is valid.
	}{
		"shares":                 {Override{Key: shop, To: to}, ""},
		"a host":                 {Override{Route: "shop", To: to[:1]}, ""},
		"no service":             {Override{Key: shop}, "services has 0 entries"},
		"many services":          {Override{Key: shop, To: make([]Target, MaxTargets+1)}, "services has 101 entries"},
		"weight 0":               {Override{Key: shop, To: []Target{{"a", 0}}}, `services: "a": weight is 0`},
		"weight 65536":           {Override{Key: shop, To: []Target{{"a", 65536}}}, `services: "a": weight is 65536`},
		"a bad name":             {Override{Key: shop, To: []Target{{"a/b", 1}}}, "slash"},
		"a service twice":        {Override{Key: shop, To: []Target{{"a", 1}, {"a", 1}}}, `"a" is given twice`},
		"a non-canonical route":  {Override{Route: "Shop/", To: to}, "canonical"},
		"state on a route":       {Override{Key: shop, To: to, State: Drain}, "for a host, not for a service as a whole, its list or a route"},
		"service in a route key": {Override{Service: "web", Route: "shop", To: to}, "canonical"},
		"targets on an endpoint": {Override{Key: drained, State: Drain, To: to}, "only for a route"},
		"h2":                     {Override{Key: settings, Protocol: HTTP2}, ""},
		"both settings":          {Override{Key: settings, Protocol: HTTP1, Policy: "ring_hash"}, ""},
		"no setting":             {Override{Key: settings}, "nothing is set"},
		"an unknown protocol":    {Override{Key: settings, Protocol: "h3"}, `protocol is "h3": want http1, h2, https, tcp or tcp-pool`},
		"an unknown policy":      {Override{Key: settings, Policy: "best"}, `lb_policy is "best"`},
		"a split":                {Override{Service: "web", Endpoint: SplitKey, Split: halves}, ""},
		"an empty split":         {Override{Service: "web", Endpoint: SplitKey}, "want shares"},
		"half a split":           {Override{Service: "web", Endpoint: SplitKey, Split: &split.Split{Tag: "version", Groups: halves.Groups[:1]}}, "add up to 50 %"},
		"a split of a list":      {Override{Service: "web", Mode: Pin, Split: halves}, "only for the split of a service"},
		"state on settings":      {Override{Key: settings, Protocol: HTTP2, State: Drain}, "for a host, not for a service as a whole"},
		"endpoint with protocol": {Override{Key: drained, State: Drain, Protocol: HTTP2}, "service as a whole"},
	} {
		t.Run(name, func(t *testing.T) {
			err := tt.o.Check()
			if (tt.want == "" && err != nil) || (tt.want != "" && (err == nil || !strings.Contains(err.Error(), tt.want))) {
				t.Errorf("got %v, want %q", err, tt.want)
			}
		})
	}
}

func TestRoutesAndSettingsOutliveARestart(t *testing.T) {
	path := filepath.Join(t.TempDir(), "db")
	s, db := open(t, path)
	route := set(t, s, Override{Key: shop, To: []Target{{"a", 95}, {"b", 5}}})
	h2 := set(t, s, Override{Key: settings, Protocol: HTTP2})
	set(t, s, list("web", Merge, "10.0.0.1:80"))
	digest, tag := s.Digest(), s.ServiceETag("web")
	if err := db.Close(); err != nil {
		t.Fatal(err)
	}
	s, _ = open(t, path)
	if s.Digest() != digest || s.ServiceETag("web") != tag {
		t.Error("the digest or the ETag changed during the restart")
	}
	if got, ok := s.Get(shop.ID()); !ok || len(got.To) != 2 || got.To[0].Weight != 95 || got.Stamp != route.Stamp {
		t.Errorf("the route is %+v, want the same as before the restart", got)
	}
	if got, ok := s.Get(settings.ID()); !ok || got.Protocol != HTTP2 || got.Stamp != h2.Stamp {
		t.Errorf("the settings are %+v, want the same as before the restart", got)
	}
	if all, _ := s.Active(); len(all) != 3 || all[0].Key != shop || all[2].Key != settings {
		t.Errorf("the active overrides are %+v, want the route, the list and the settings", all)
	}
}

func TestEndpointCanStillBeDrainedWhenRouteOverridesReachTheirLimit(t *testing.T) {
	_, db := open(t, filepath.Join(t.TempDir(), "db"))
	s, err := NewStore(db, Options{MaxActive: 10})
	if err != nil {
		t.Fatal(err)
	}
	route := func(name string) error {
		_, _, err := s.Edit(Edit{Key: Key{Route: name}, Change: func(o Override, _ bool) (Override, error) { o.To = []Target{{"a", 1}}; return o, nil }})
		return err
	}
	for _, name := range []string{"a", "b", "c", "d", "e", "f", "g", "h", "i", "a"} {
		if err := route(name); err != nil {
			t.Fatal(err)
		}
	}
	if err := route("j"); !errors.Is(err, ErrFull) {
		t.Errorf("the tenth route returned %v, want ErrFull", err)
	}
	set(t, s, Override{Key: drained, State: Drain})
	if err := route("a"); err != nil {
		t.Errorf("a route that exists cannot be changed: %v", err)
	}
}

func TestOverrideThatExpiredWhileTheServerWasDownIsInactiveAtStartup(t *testing.T) {
	path := filepath.Join(t.TempDir(), "db")
	s, db := open(t, path)
	now := time.Now().UTC()
	set(t, s, Override{Key: shop, To: []Target{{"a", 1}}, Since: now, Until: now.Add(time.Hour), For: time.Hour})
	set(t, s, Override{Key: settings, Protocol: HTTP2, Since: now, Until: now.Add(time.Hour)})
	s, err := NewStore(db, Options{Now: func() time.Time { return now.Add(2 * time.Hour) }})
	if err != nil {
		t.Fatal(err)
	}
	if all, _ := s.Active(); len(all) != 0 {
		t.Errorf("the active overrides are %+v, want none", all)
	}
	if entries, err := s.Audit(time.Time{}, 2, ""); err != nil || len(entries) != 2 || entries[0].Action != Expired || entries[1].Action != Expired {
		t.Errorf("the audit log ends with %+v (%v), want two expiries", entries, err)
	}
}

func TestRouteOverrideExpiresAfterItsDuration(t *testing.T) {
	s := newStore(t)
	synctest.Test(t, func(t *testing.T) {
		set(t, s, Override{Key: shop, To: []Target{{"a", 1}}, Until: time.Now().Add(time.Hour).UTC(), For: time.Hour})
		time.Sleep(time.Hour + time.Second)
		if err := s.Expire(); err != nil {
			t.Fatal(err)
		}
		if all, _ := s.Active(); len(all) != 0 {
			t.Errorf("the active overrides are %+v, want none", all)
		}
	})
	if entries, err := s.Audit(time.Time{}, 1, ""); err != nil || entries[0].Action != Expired || entries[0].Override.Route != shop.Route {
		t.Errorf("the audit log ends with %+v (%v), want the route's expiry", entries, err)
	}
}
