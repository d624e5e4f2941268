package regstore

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/uuid"

	"github.com/rollcall-fleet/rollcall/internal/database/databasetest"
)

// endInstance sends the DELETE of one instance of the service shop, without asking other servers about its workers.
func endInstance(t *testing.T, s *Store, instance string, want Outcome) {
	t.Helper()
	endAfterSighting(t, s, instance, Sighting{}, want)
}

func endAfterSighting(t *testing.T, s *Store, instance string, elsewhere Sighting, want Outcome) {
	t.Helper()
	_, outcome, err := s.End(Deregistration{Service: "shop", Addr: addr, Actor: "alice", Instance: instance, Elsewhere: elsewhere})
	isKept := want == Kept || want == KeptForSilentHolder
	if err != nil || outcome != want || s.IsActive("shop", addr) != isKept {
		t.Fatalf("DELETE of %q: outcome %d, want %d; active %t; error %v", instance, outcome, want, s.IsActive("shop", addr), err)
	}
}

// seen returns the answer of a server at which an instance has recently sent a request.
func seen(instance string) Sighting {
	return Sighting{Live: []LiveInstance{{Instance: instance}}, IsComplete: true}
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

// holdOpen registers an instance with a request that stays open until closeRequest is called.
func holdOpen(t *testing.T, s *Store, instance string) (closeRequest func()) {
	t.Helper()
	put(t, s, newRequest("shop", "alice", instance))
	return s.HoldInstance(addr, instance, func() bool { return false })
}

// renewFor renews the instances every 10 s for the given time.
func renewFor(t *testing.T, s *Store, d time.Duration, instances ...string) {
	t.Helper()
	for range d / minRenewInterval {
		time.Sleep(minRenewInterval)
		for _, instance := range instances {
			put(t, s, newRequest("shop", "alice", instance))
		}
	}
}

func TestHolderLosesTheAddressWhenItsOpenRequestCloses(t *testing.T) {
	withStore(t, func(t *testing.T, s *Store) {
		defer holdOpen(t, s, "old")()
		holdOpen(t, s, "crashed")()
		endAfterSighting(t, s, "old", seen("crashed"), Ended) // The other servers have only seen it register.
	})
}

func TestHolderKeepsTheAddressWhenItOpensAnotherRequest(t *testing.T) {
	withStore(t, func(t *testing.T, s *Store) {
		defer holdOpen(t, s, "old")()
		holdOpen(t, s, "new")()
		defer holdOpen(t, s, "new")()
		renewFor(t, s, time.Minute, "old")
		endInstance(t, s, "old", Kept)
	})
}

func TestHolderLosesTheAddressWhenAWorkerRenewsForAWholeLeaseWithoutIt(t *testing.T) {
	for _, tt := range []struct {
		name     string
		duration time.Duration
		renewing []string
		want     Outcome
	}{
		{"only the worker renews", 40 * time.Second, []string{"old"}, Ended},
		{"the holder's lease has not expired", 30 * time.Second, []string{"old"}, Kept},
		{"both renew", time.Minute, []string{"new", "old"}, Kept},
		{"neither renews", time.Minute, nil, KeptForSilentHolder},
	} {
		t.Run(tt.name, func(t *testing.T) {
			withStore(t, func(t *testing.T, s *Store) {
				put(t, s, newRequest("shop", "alice", "old"))
				put(t, s, newRequest("shop", "alice", "new"))
				renewFor(t, s, tt.duration, tt.renewing...)
				endInstance(t, s, "old", tt.want)
			})
		})
	}
}

func TestLiveWorkerTakesOverFromASilentHolder(t *testing.T) {
	withStore(t, func(t *testing.T, s *Store) {
		defer holdOpen(t, s, "a")()
		defer holdOpen(t, s, "b")()
		holdOpen(t, s, "crashed")()
		endInstance(t, s, "a", Kept)
		endInstance(t, s, "b", Ended)
	})
}

func TestSilentHolderMayRegisterAgain(t *testing.T) {
	withStore(t, func(t *testing.T, s *Store) {
		defer holdOpen(t, s, "old")()
		holdOpen(t, s, "new")()
		endInstance(t, s, "old", Ended)
		if _, _, err := s.Put(newRequest("shop", "alice", "old")); !errors.Is(err, ErrEnded) {
			t.Errorf("a delayed renewal of the old instance: %v", err)
		}
		put(t, s, newRequest("shop", "alice", "new"))
		endInstance(t, s, "old", Kept)
	})
}

func TestHolderWithARequestOpenToAnotherServerKeepsTheAddress(t *testing.T) {
	withTwoStores(t, func(t *testing.T, a, b *Store, send func()) {
		put(t, a, newRequest("shop", "alice", "old"))
		defer holdOpen(t, a, "new")()
		send()
		renewFor(t, b, time.Minute, "old")
		send()
		endAfterSighting(t, b, "old", Sighting{Live: a.LiveInstances(addr), IsComplete: true}, Kept)
	})
}

func TestHolderThatClaimedAtAnotherServerIsPresumedDeadOnlyIfNoServerCanHaveIt(t *testing.T) {
	for name, tt := range map[string]struct {
		sighting    Sighting
		losesServer bool
		want        Outcome
	}{
		"no server has seen it":         {sighting: Sighting{IsComplete: true}, want: Ended},
		"a server does not answer":      {sighting: Sighting{}, want: KeptForSilentHolder},
		"its server has only just left": {sighting: Sighting{IsComplete: true}, losesServer: true, want: KeptForSilentHolder},
	} {
		t.Run(name, func(t *testing.T) {
			withTwoStores(t, func(t *testing.T, a, b *Store, send func()) {
				put(t, a, newRequest("shop", "alice", "old"))
				put(t, a, newRequest("shop", "alice", "crashed"))
				renewFor(t, a, time.Minute, "old")
				send()
				if tt.losesServer {
					b.SetLiveServers(map[uuid.UUID]bool{b.Server(): true})
				}
				renewFor(t, b, minRenewInterval, "old")
				endAfterSighting(t, b, "old", tt.sighting, tt.want)
			})
		})
	}
}

func TestWorkerWithARequestOpenToAnotherServerTakesOver(t *testing.T) {
	withTwoStores(t, func(t *testing.T, a, b *Store, send func()) {
		defer holdOpen(t, a, "first")()
		send()
		put(t, b, newRequest("shop", "alice", "second"))
		send()
		if !b.NeedsSighting(addr, "second") || b.NeedsSighting(addr, "first") {
			t.Error("the server must ask the others about the worker, and only about the worker")
		}
		endAfterSighting(t, b, "second", Sighting{Live: a.LiveInstances(addr), IsComplete: true}, Kept)
	})
}

func TestWorkerWhoseExitAnotherServerHasMissedDoesNotTakeOver(t *testing.T) {
	withStore(t, func(t *testing.T, s *Store) {
		closeRequest := holdOpen(t, s, "crashed")
		defer holdOpen(t, s, "new")()
		closeRequest()
		endAfterSighting(t, s, "new", seen("crashed"), Ended)
	})
}

func TestHolderThatHasMovedToAnotherServerKeepsTheAddress(t *testing.T) {
	withStore(t, func(t *testing.T, s *Store) {
		put(t, s, newRequest("shop", "alice", "old"))
		put(t, s, newRequest("shop", "alice", "new"))
		renewFor(t, s, time.Minute, "old")
		endAfterSighting(t, s, "old", seen("new"), Kept)
	})
}

func TestWorkerThatHasTakenOverIsNotSilentToAnotherServer(t *testing.T) {
	withTwoStores(t, func(t *testing.T, a, b *Store, send func()) {
		for _, instance := range []string{"a", "b", "c"} {
			defer holdOpen(t, a, instance)()
		}
		endInstance(t, a, "c", Kept)
		send()
		endInstance(t, b, "a", Kept)
	})
}

func TestOnlyServerNoticesASilentHolderAfterARestart(t *testing.T) {
	// A live holder may take a while to return to the restarted server.
	for uptime, want := range map[time.Duration]Outcome{10 * time.Second: KeptForSilentHolder, 40 * time.Second: Ended} {
		before, after := databasetest.New(t), databasetest.New(t)
		synctest.Test(t, func(t *testing.T) {
			first := open(t, before, 1)
			put(t, first, newRequest("shop", "alice", "old"))
			put(t, first, newRequest("shop", "alice", "new"))
			time.Sleep(time.Hour)
			restarted := open(t, after, 2)
			if _, err := restarted.Merge(first.DrainOutbox()); err != nil {
				t.Fatal(err)
			}
			renewFor(t, restarted, uptime, "old")
			endAfterSighting(t, restarted, "old", Sighting{IsComplete: true}, want)
		})
	}
}

func TestHolderThatAStoredRecordDoesNotListKeepsTheAddress(t *testing.T) {
	withTwoStores(t, func(t *testing.T, a, b *Store, _ func()) {
		put(t, a, newRequest("shop", "alice", "old"))
		put(t, a, newRequest("shop", "alice", "new"))
		records := a.DrainOutbox()
		for i := range records {
			records[i].Workers = records[i].workersWithout("new")
		}
		if _, err := b.Merge(records); err != nil {
			t.Fatal(err)
		}
		renewFor(t, b, time.Minute, "old", "new")
		endInstance(t, b, "old", Kept)
	})
}
