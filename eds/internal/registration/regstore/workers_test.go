package regstore

import (
	"errors"
	"testing"
	"time"
)

// endInstance sends the DELETE of one instance of the service shop.
func endInstance(t *testing.T, s *Store, instance string, want Outcome) {
	t.Helper()
	_, outcome, err := s.End(Deregistration{Service: "shop", Addr: addr, Actor: "alice", Instance: instance})
	if err != nil || outcome != want || s.IsActive("shop", addr) != (want == Kept) {
		t.Fatalf("DELETE of %q: outcome %d, want %d; active %t; error %v", instance, outcome, want, s.IsActive("shop", addr), err)
	}
}

func TestOldInstanceOfAReloadDoesNotEndTheNewOne(t *testing.T) {
	withStore(t, func(t *testing.T, s *Store) {
		old, reloaded := newRequest("shop", "alice", "old"), newRequest("shop", "alice", "new")
		for _, req := range []Request{old, reloaded, old} {
			put(t, s, req)
		}
		endInstance(t, s, "old", Kept)
		if _, _, err := s.Put(old); !errors.Is(err, ErrEnded) {
			t.Errorf("a delayed renewal of the old instance: %v", err)
		}
		put(t, s, reloaded)
		endInstance(t, s, "new", Ended)
	})
}

func TestWorkersShareOneEndpointWithoutChangingIt(t *testing.T) {
	withStore(t, func(t *testing.T, s *Store) {
		put(t, s, newRequest("shop", "alice", "a"))
		before := onlyMember(t, s)
		for round := range 10 {
			for _, worker := range []string{"a", "b", "c"} {
				time.Sleep(3 * time.Second)
				if put(t, s, newRequest("shop", "alice", worker)); onlyMember(t, s) != before {
					t.Fatalf("worker %s has changed the endpoint to %+v", worker, onlyMember(t, s))
				}
			}
			if sent := s.DrainOutbox(); round > 0 && len(sent) > 0 {
				t.Errorf("renewals are replicated: %+v", sent)
			}
		}
		endInstance(t, s, "c", Kept)
		endInstance(t, s, "a", Kept)
		if onlyMember(t, s) != before {
			t.Errorf("the endpoint has changed to %+v", onlyMember(t, s))
		}
		endInstance(t, s, "b", Ended)
	})
}

func TestOnlyALiveWorkerTakesOverFromTheHolder(t *testing.T) {
	for held, want := range map[bool]Outcome{true: Kept, false: Ended} {
		withStore(t, func(t *testing.T, s *Store) {
			put(t, s, newRequest("shop", "alice", "first"))
			if release := s.HoldInstance(addr, "first", func() bool { return false }); !held {
				release()
			}
			put(t, s, newRequest("shop", "alice", "second"))
			endInstance(t, s, "second", want)
		})
	}
}

func TestWorkerWhoseOpenRequestIsStalledDoesNotTakeOver(t *testing.T) {
	withStore(t, func(t *testing.T, s *Store) {
		put(t, s, newRequest("shop", "alice", "before the power cut"))
		defer s.HoldInstance(addr, "before the power cut", func() bool { return true })()
		put(t, s, newRequest("shop", "alice", "after the boot"))
		endInstance(t, s, "after the boot", Ended)
	})
}

func TestDeleteWithoutAnInstanceEndsAllWorkers(t *testing.T) {
	withStore(t, func(t *testing.T, s *Store) {
		for _, worker := range []string{"a", "b", "a"} {
			put(t, s, newRequest("shop", "alice", worker))
		}
		endInstance(t, s, "", Ended)
	})
}

func TestInstanceNamesMayAlternate(t *testing.T) {
	withTwoStores(t, func(t *testing.T, a, b *Store, send func()) {
		for _, name := range []string{"blue", "green", "blue"} {
			put(t, a, newRequest("shop", "alice", name))
			if send(); !b.IsActive("shop", addr) {
				t.Fatalf("%s is not registered", name)
			}
			endInstance(t, b, name, Ended)
			send()
		}
	})
}
