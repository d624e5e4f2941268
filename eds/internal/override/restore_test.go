package override

import (
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/uuid"
	"pgregory.net/rapid"

	"github.com/rollcall-fleet/rollcall/fleet"
)

// setReason returns an edit that stores an override of any kind, which its reason identifies.
func setReason(k Key, reason string, until time.Time) Edit {
	return Edit{Key: k, Actor: reason, Reason: reason, NamesExtraSetting: true, Change: func(Override, bool) (Override, error) {
		o := Override{Until: until}
		switch k.Kind() {
		case KindList:
			o.Mode = Pin
		case KindRoute:
			o.To = []Target{{Service: reason, Weight: 1}}
		case KindSettings:
			o.StripPrefix, o.Headers = "true", "X-Write: "+reason
		default:
			o.Tags = map[string]string{"write": reason}
		}
		return o, nil
	}}
}

// revokeTemporary returns the edit of a DELETE with temporary=true.
func revokeTemporary(k Key) Edit {
	return Edit{Key: k, Actor: "revoker", Change: func(was Override, _ bool) (Override, error) {
		if !was.IsTemporary() {
			return was, ErrSkipped
		}
		return was.RevokeTemporary("done"), nil
	}}
}

func applyEdit(t rapid.TB, s *Store, e Edit) {
	t.Helper()
	if _, _, err := s.Edit(e); err != nil {
		t.Fatal(err)
	}
}

// sendOverWire merges records into a store as replication does.
func sendOverWire(t rapid.TB, records []Override, to *Store) {
	t.Helper()
	b, err := Encode(records)
	if err == nil {
		records, err = Decode(b)
	}
	if err == nil {
		_, err = to.Merge(records)
	}
	if err != nil {
		t.Fatal(err)
	}
}

// exchangeAll sends each store's outbox and records to the other, until both have seen all results.
func exchangeAll(t rapid.TB, a, b *Store) {
	t.Helper()
	for range 2 {
		for _, pair := range [][2]*Store{{a, b}, {b, a}} {
			sendOverWire(t, pair[0].DrainOutbox(), pair[1])
			sendOverWire(t, slices.Collect(pair[0].Records(func(byte) bool { return true })), pair[1])
		}
	}
}

// activeReason expires what is due, and returns the reason of the active override, or "" if there is none.
func activeReason(t rapid.TB, s *Store, k Key) string {
	t.Helper()
	if err := s.Expire(); err != nil {
		t.Fatal(err)
	}
	if o, isActive := s.Get(k.ID()); isActive {
		return o.Reason
	}
	return ""
}

func openAt(t rapid.TB, dbs dbPool, n byte, clock *fakeClock) *Store {
	t.Helper()
	s, err := NewStore(dbs[n], Options{Server: uuid.UUID{n + 1}, Now: clock.now})
	if err != nil {
		t.Fatal(err)
	}
	return s
}

var (
	siteKey     = Key{Route: "shop.example.org"}
	settingsKey = Key{Service: "shop", Endpoint: SettingsKey}
	coveredKeys = []Key{siteKey, settingsKey, {Service: "shop"}, {Service: "shop", Endpoint: "10.0.0.1:80"}}
)

// The model is the last permanent write or removal of each key, at whichever server it was made.
func TestNoPermanentOverrideIsLostAmongTemporaryOnesAtTwoServers(t *testing.T) {
	dbs := newDBPool(t, 2)
	rapid.Check(t, func(rt *rapid.T) {
		clock := &fakeClock{epoch}
		stores := []*Store{dbs.store(rt, 0, clock), dbs.store(rt, 1, clock)}
		keys := rapid.SliceOfN(rapid.SampledFrom(coveredKeys), 1, 2).Draw(rt, "keys")
		permanent, writes, isPartitioned := make(map[Key]string), 0, false
		pick := func() (*Store, Key, string) {
			writes++
			clock.at = clock.at.Add(time.Millisecond)
			return stores[rapid.IntRange(0, 1).Draw(rt, "server")], rapid.SampledFrom(keys).Draw(rt, "key"), fmt.Sprint("w", writes)
		}
		rt.Repeat(map[string]func(*rapid.T){
			"write": func(rt *rapid.T) {
				s, k, name := pick()
				applyEdit(rt, s, setReason(k, name, time.Time{}))
				permanent[k] = name
			},
			"write temporarily": func(rt *rapid.T) {
				s, k, name := pick()
				lasts := time.Duration(rapid.IntRange(1, 120).Draw(rt, "seconds")) * time.Second
				e := setReason(k, name, clock.at.Add(lasts))
				if change := e.Change; rapid.Bool().Draw(rt, "as a duration") {
					e.Change = func(was Override, exists bool) (Override, error) {
						o, err := change(was, exists)
						o.For = lasts
						return o, err
					}
				}
				applyEdit(rt, s, e)
			},
			"revoke the temporary one": func(rt *rapid.T) {
				s, k, _ := pick()
				applyEdit(rt, s, revokeTemporary(k))
			},
			"revoke both": func(rt *rapid.T) {
				s, k, _ := pick()
				if _, _, err := s.Revoke(k, "", "", nil); err == nil {
					delete(permanent, k)
				}
			},
			"wait": func(rt *rapid.T) {
				clock.at = clock.at.Add(time.Duration(rapid.IntRange(1, 90).Draw(rt, "seconds")) * time.Second)
			},
			"restart": func(rt *rapid.T) {
				n := rapid.ByteRange(0, 1).Draw(rt, "server")
				stores[n] = openAt(rt, dbs, n, clock)
			},
			"cut or heal": func(*rapid.T) { isPartitioned = !isPartitioned },
			"": func(rt *rapid.T) {
				if !isPartitioned {
					exchangeAll(rt, stores[0], stores[1])
				}
			},
		})
		if rapid.Bool().Draw(rt, "heals before the last expiry") {
			exchangeAll(rt, stores[0], stores[1])
		}
		clock.at = clock.at.Add(time.Hour)
		exchangeAll(rt, stores[0], stores[1])
		for _, k := range keys {
			for n, s := range stores {
				if got := activeReason(rt, s, k); got != permanent[k] {
					rt.Fatalf("server %d has %q for the %s, want %q", n, got, k.Name(), permanent[k])
				}
			}
			a, _ := stores[0].Get(k.ID())
			b, _ := stores[1].Get(k.ID())
			isWhole := k != settingsKey || permanent[k] == "" || (a.StripPrefix != "" && a.Headers == "X-Write: "+permanent[k])
			if !isWhole || a.ETag() != b.ETag() || a.ServiceSettings != b.ServiceSettings || !reflect.DeepEqual(a.To, b.To) {
				rt.Fatalf("the servers have %+v\nand %+v", a, b)
			}
		}
		if stores[0].Digest() != stores[1].Digest() {
			rt.Fatal("the digests differ")
		}
	})
}

func TestWrongClockEndsATemporaryOverrideOnlyAtItsServerAndOnlyForAWhile(t *testing.T) {
	for _, repair := range []string{"by itself", "from the peer"} {
		t.Run(repair, func(t *testing.T) {
			dbs, right, wrong := newDBPool(t, 2), &fakeClock{epoch}, &fakeClock{epoch}
			a, b := openAt(t, dbs, 0, right), openAt(t, dbs, 1, wrong)
			applyEdit(t, a, setReason(siteKey, "shop", time.Time{}))
			applyEdit(t, a, setReason(siteKey, "sorry", epoch.Add(time.Hour)))
			exchangeAll(t, a, b)
			assertReasons := func(when, atA, atB string) {
				t.Helper()
				if gotA, gotB := activeReason(t, a, siteKey), activeReason(t, b, siteKey); gotA != atA || gotB != atB {
					t.Fatalf("%s, the servers have %q and %q, want %q and %q", when, gotA, gotB, atA, atB)
				}
			}

			wrong.at = epoch.Add(2 * time.Hour)
			exchangeAll(t, a, b)
			assertReasons("while the clock is wrong", "sorry", "shop")

			wrong.at = epoch
			if repair == "from the peer" {
				b = openAt(t, dbs, 1, wrong)
				exchangeAll(t, b, a)
			}
			assertReasons("when it is right again", "sorry", "sorry")

			right.at, wrong.at = epoch.Add(time.Hour), epoch.Add(time.Hour)
			assertReasons("at the expiry", "shop", "shop")
			if sent := a.DrainOutbox(); a.Digest() != b.Digest() || len(sent) == 0 || !sent[len(sent)-1].IsRestored() {
				t.Errorf("want equal digests, and the restored record in the outbox, which has %+v", sent)
			}
		})
	}
}

func TestEachServerAuditsTheEndOfATemporaryOverrideOnce(t *testing.T) {
	for _, k := range []Key{siteKey, settingsKey} {
		for _, end := range []string{"expired by brief", "revoked by revoker"} {
			dbs, clock := newDBPool(t, 2), &fakeClock{epoch}
			a, b := openAt(t, dbs, 0, clock), openAt(t, dbs, 1, clock)
			applyEdit(t, a, setReason(k, "lasting", time.Time{}))
			applyEdit(t, a, setReason(k, "brief", epoch.Add(time.Minute)))
			exchangeAll(t, a, b)
			clock.at = epoch.Add(time.Second)
			if end == "revoked by revoker" {
				applyEdit(t, a, revokeTemporary(k))
			} else {
				clock.at = epoch.Add(time.Minute)
			}
			exchangeAll(t, a, b)
			for _, s := range []*Store{a, b} {
				entries, err := s.Audit(epoch.Add(time.Second), 10, "")
				var got []string
				for _, e := range entries {
					got = append(got, fmt.Sprintf("%s by %s", e.Action, e.Override.Actor))
				}
				if want := []string{"restored by lasting", end}; err != nil || !slices.Equal(got, want) {
					t.Fatalf("the audit log of the %s has %q (%v), want %q", k.Name(), got, err, want)
				}
				if o, _ := s.Get(k.ID()); entries[0].Override.ServiceSettings != o.ServiceSettings {
					t.Errorf("the audit log shows %+v as restored, want %+v", entries[0].Override, o)
				}
			}
		}
	}
}

func setSettings(s ServiceSettings, until time.Time) Edit {
	return Edit{Key: settingsKey, NamesExtraSetting: s.Hold != "", Change: func(Override, bool) (Override, error) {
		return Override{ServiceSettings: s, Until: until}, nil
	}}
}

func TestTemporarySettingsNeverCoverARestrictionThatTheirServerHasMissed(t *testing.T) {
	for _, restriction := range []fleet.HTTPSettings{{ForwardAuth: "gate/check"}, {Internal: "true"}} {
		for _, brief := range []fleet.HTTPSettings{{Hold: "10s"}, {Sticky: "true"}, {Hold: "10s", Sticky: "true"}} {
			dbs, clock := newDBPool(t, 2), &fakeClock{epoch}
			a, b := openAt(t, dbs, 0, clock), openAt(t, dbs, 1, clock)
			applyEdit(t, a, setSettings(ServiceSettings{HTTPSettings: restriction}, time.Time{}))
			clock.at = epoch.Add(time.Second)
			applyEdit(t, b, setSettings(ServiceSettings{HTTPSettings: brief}, epoch.Add(time.Hour)))
			exchangeAll(t, a, b)
			for _, s := range []*Store{a, b} {
				if o, _ := s.Get(settingsKey.ID()); o.ForwardAuth != restriction.ForwardAuth || o.Internal != restriction.Internal || o.IsTemporary() {
					t.Errorf("%+v and then %+v give %q until %v", restriction, brief, o.Describe(), o.Until)
				}
			}
			if a.Digest() != b.Digest() {
				t.Error("the digests differ")
			}
		}
	}
}

func TestServerThatStoredATemporaryOverrideBeforeItsUpgradeLeavesThePermanentOne(t *testing.T) {
	for _, e := range []Edit{revokeTemporary(siteKey), setReason(siteKey, "later", epoch.Add(2*time.Hour))} {
		dbs, clock := newDBPool(t, 2), &fakeClock{epoch}
		a, b := openAt(t, dbs, 0, clock), openAt(t, dbs, 1, clock)
		applyEdit(t, a, setReason(siteKey, "shop", time.Time{}))
		applyEdit(t, a, setReason(siteKey, "sorry", epoch.Add(time.Hour)))
		stored, _ := a.Get(siteKey.ID())
		stored.Then, stored.Basis = nil, nil
		sendOverWire(t, []Override{stored}, b)

		clock.at = epoch.Add(time.Second)
		applyEdit(t, b, e)
		exchangeAll(t, a, b)
		clock.at = epoch.Add(3 * time.Hour)
		if atA, atB := activeReason(t, a, siteKey), activeReason(t, b, siteKey); atA != "shop" || atB != "shop" {
			t.Errorf("after the edit by %s, the servers have %q and %q", e.Actor, atA, atB)
		}
	}
}

func TestLengthIncludesTheAccessList(t *testing.T) {
	var o Override
	o.ForwardAuth = fleet.AccessListMarker + strings.Repeat("x", 30_000)
	if o.Length() < len(o.ForwardAuth) {
		t.Errorf("the length is %d", o.Length())
	}
}
