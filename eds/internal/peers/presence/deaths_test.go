package presence_test

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/eds/internal/dismissal"
	"github.com/rollcall-fleet/rollcall/eds/internal/reports/observed"
	"github.com/rollcall-fleet/rollcall/eds/internal/xds/ledger"
	"github.com/rollcall-fleet/rollcall/fleet"
)

const (
	deadEdge = "edge@10.0.1.1:443"
	// adoptionTime is longer than it takes for one server to confirm a death, and for the other to confirm it again.
	adoptionTime = 40 * time.Second
)

func inPair(t *testing.T, test func(f *testFleet)) {
	inFleet(t, func(_ *testing.T, f *testFleet, _, _ *testServer) { test(f) })
}

func (f *testFleet) locked(do func()) {
	f.mu.Lock()
	defer f.mu.Unlock()
	do()
}

// restartFirst shuts the first server down, and starts it with nothing but what it has saved.
func (f *testFleet) restartFirst() {
	f.a.exit(fleet.Left)
	f.a = f.start(1, f.a.saved)
}

func (s *testServer) lose(c *ledger.Account) {
	time.Sleep(time.Millisecond)
	s.ledger.RecordDeath(c, time.Now())
	s.ledger.Close(c, true, time.Now())
}

// killEdge connects the Envoy deadEdge to the first server, and lets it die.
func (f *testFleet) killEdge() {
	edge := f.a.connectProcess("edge", edgeIP, "first")
	f.a.report("first", nil)
	f.b.report("first", nil)
	f.a.lose(edge)
}

func (f *testFleet) expect(want string, servers ...*testServer) {
	f.t.Helper()
	for _, s := range servers {
		var names []string
		for _, d := range s.Dead() {
			names = append(names, d.Name())
		}
		if got := strings.Join(names, " "); got != want {
			f.t.Fatalf("server %d lists %q, want %q", s.member.ID[0], got, want)
		}
	}
}

// expectQuiet checks that no server lists a death at any time in the next minutes.
func (f *testFleet) expectQuiet() {
	f.t.Helper()
	for range 4 * adoptionTime / time.Second {
		time.Sleep(time.Second)
		f.expect("", f.a, f.b)
	}
}

func TestDeadEnvoyIsListedAfterFifteenSecondsAndOutlastsEachServer(t *testing.T) {
	inPair(t, func(f *testFleet) {
		f.killEdge()
		time.Sleep(15 * time.Second)
		f.expect("", f.a, f.b)
		time.Sleep(2 * time.Second)
		f.expect(deadEdge, f.a)
		time.Sleep(2 * time.Hour)
		f.a.exit(fleet.Left)
		f.expect(deadEdge, f.b)
		f.b.exit(fleet.Left)
		f.restartFirst()
		f.expect(deadEdge, f.a)
		f.a.connectProcess("edge", otherIP, "")
		time.Sleep(adoptionTime)
		f.expect(deadEdge, f.a)
	})
}

func TestDeathEndsAtEveryServer(t *testing.T) {
	for name, end := range map[string]func(f *testFleet){
		"the Envoy returns":                     func(f *testFleet) { f.a.connectProcess("edge", edgeIP, "second") },
		"another node ID connects to the other": func(f *testFleet) { f.b.connectProcess("new", edgeIP, "") },
		"a successor connects and is then stopped": func(f *testFleet) {
			f.b.ledger.Close(f.b.connectProcess("new", edgeIP, ""), false, time.Now())
		},
		"its machine departs": func(f *testFleet) { f.locked(func() { f.departed = netip.MustParseAddr(edgeIP) }) },
		"it is dismissed": func(f *testFleet) {
			f.locked(func() { f.dismissed = dismissal.Set{{Kind: "envoy", Name: deadEdge, Through: time.Now()}} })
		},
	} {
		t.Run(name, func(t *testing.T) {
			inPair(t, func(f *testFleet) {
				f.killEdge()
				time.Sleep(adoptionTime)
				f.expect(deadEdge, f.a, f.b)
				end(f)
				time.Sleep(4 * time.Second)
				f.expectQuiet()
				f.locked(func() {
					if len(f.a.saved.dead)+len(f.b.saved.dead) > 0 {
						f.t.Errorf("the servers have saved %v and %v", f.a.saved.dead, f.b.saved.dead)
					}
				})
			})
		})
	}
}

func TestDismissalDoesNotHideTheNextDeath(t *testing.T) {
	inPair(t, func(f *testFleet) {
		f.locked(func() { f.dismissed = dismissal.Set{{Kind: "envoy", Name: deadEdge, Through: time.Now()}} })
		f.killEdge()
		time.Sleep(adoptionTime)
		f.expect(deadEdge, f.a, f.b)
	})
}

func TestPlannedStopsAndRepairsAreNeverListed(t *testing.T) {
	stopped := &client.EnvoyExit{Requested: true}
	for name, play := range map[string]func(f *testFleet){
		"a stop is reported after the connection has closed": func(f *testFleet) {
			f.killEdge()
			time.Sleep(3 * time.Second)
			f.a.report("first", stopped)
		},
		"only the other server gets the report of a stop": func(f *testFleet) {
			f.killEdge()
			f.b.report("first", stopped)
		},
		"the server restarts and forgets the report of a stop": func(f *testFleet) {
			f.killEdge()
			time.Sleep(5 * time.Second)
			f.a.report("first", stopped)
			f.restartFirst()
		},
		"systemd restarts it after its longest delay": func(f *testFleet) {
			f.killEdge()
			time.Sleep(14 * time.Second)
			f.b.connectProcess("edge", edgeIP, "second")
		},
		"it is reloaded, and the report of the old process is lost": func(f *testFleet) {
			old := f.a.connectProcess("edge", edgeIP, "old")
			f.a.report("old", nil)
			f.a.connectProcess("edge", edgeIP, "new")
			f.a.lose(old)
		},
		"it has moved away from a paused server": func(f *testFleet) {
			f.b.connectProcess("edge", edgeIP, "first")
			f.killEdge()
		},
		"the server to which it returns misses some queries": func(f *testFleet) {
			f.killEdge()
			f.b.connectProcess("edge", edgeIP, "second")
			f.locked(func() { f.b.isDeaf = true })
			time.Sleep(18 * time.Second)
			f.expect("", f.a)
			f.locked(func() { f.b.isDeaf = false })
		},
		"an Envoy without reports leaves before the last client": func(f *testFleet) {
			last := f.b.connectProcess("edge", otherIP, "")
			f.a.lose(f.a.connectProcess("edge", edgeIP, ""))
			time.Sleep(time.Minute)
			f.b.ledger.Close(last, false, time.Now())
		},
		"the Envoy for calls dies":  func(f *testFleet) { f.a.lose(f.a.connectProcess("calls", edgeIP, "")) },
		"a client that is no Envoy": func(f *testFleet) { f.a.lose(f.a.connectProcess("app", edgeIP, "")) },
	} {
		t.Run(name, func(t *testing.T) {
			inPair(t, func(f *testFleet) {
				play(f)
				f.expectQuiet()
			})
		})
	}
}

func TestNothingElseHidesADeath(t *testing.T) {
	for name, play := range map[string]func(f *testFleet){
		"another Envoy was already there": func(f *testFleet) {
			f.a.connectProcess("sibling", edgeIP, "")
			f.killEdge()
		},
		"other clients connect from there": func(f *testFleet) {
			f.killEdge()
			f.a.connectProcess("calls", edgeIP, "")
			f.b.connectProcess("app", edgeIP, "")
		},
		"only the other server gets its reports": func(f *testFleet) {
			f.a.connectProcess("edge", otherIP, "")
			f.b.report("first", nil)
			f.a.lose(f.a.connectProcess("edge", edgeIP, "first"))
		},
		"the old Envoy of a reload is stopped because of it": func(f *testFleet) {
			old := f.a.connectProcess("edge", edgeIP, "old")
			f.a.report("old", nil)
			f.killEdge()
			time.Sleep(3 * time.Second)
			f.a.lose(old)
			f.a.report("old", &client.EnvoyExit{Requested: true})
		},
		"the other server is down": func(f *testFleet) {
			f.locked(func() { f.b.isDeaf = true })
			f.b.stop()
			f.killEdge()
		},
	} {
		t.Run(name, func(t *testing.T) {
			inPair(t, func(f *testFleet) {
				play(f)
				time.Sleep(25 * time.Second)
				f.expect(deadEdge, f.a)
			})
		})
	}
}

func TestEnvoyWithoutReportsIsListedWhileNoClientIsLeft(t *testing.T) {
	inPair(t, func(f *testFleet) {
		f.a.lose(f.a.connectProcess("edge", edgeIP, ""))
		time.Sleep(adoptionTime)
		f.expect("edge@"+edgeIP, f.a, f.b)
		f.b.connectProcess("edge", otherIP, "")
		time.Sleep(4 * time.Second)
		f.expectQuiet()
	})
}

func TestDeathsAreLimitedAndListedOldestFirst(t *testing.T) {
	inPair(t, func(f *testFleet) {
		for i := range 2 * ledger.MaxDeaths {
			f.a.lose(f.a.connectProcess("edge", fmt.Sprintf("10.1.%d.%d", i/256, i%256), ""))
		}
		time.Sleep(20 * time.Second)
		list := f.a.Dead()
		bySince := func(a, b observed.DeadEnvoy) int { return a.Since.Compare(b.Since) }
		if len(list) != ledger.MaxDeaths || !slices.IsSortedFunc(list, bySince) {
			f.t.Errorf("%d deaths are listed, want %d in order", len(list), ledger.MaxDeaths)
		}
	})
}
