package presence_test

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/eds/internal/barrier"
	"github.com/rollcall-fleet/rollcall/eds/internal/reports/envoyreports"
	"github.com/rollcall-fleet/rollcall/eds/internal/reports/observed"
	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/util/draintime"
)

// trafficDuring returns the bytes that the servers exchange while do runs.
func (f *testFleet) trafficDuring(do func()) (bytes int) {
	f.locked(func() { f.bytes = 0 })
	do()
	f.locked(func() { bytes = f.bytes })
	return bytes
}

func (s *testServer) judgeDrain(service string) barrier.MemberDrain {
	return barrier.Barrier{Roster: s.roster.Servers, Missing: s.Gaps}.JudgeMemberDrain(service)
}

// crash lets gossip declare the server dead now.
func (s *testServer) crash() {
	s.losePower()
	s.change(func() { s.member.Since = time.Now() })
}

func TestLargeListArrivesWholeAndCostsNothingWhileIdle(t *testing.T) {
	inFleet(t, func(t *testing.T, f *testFleet, a, b *testServer) {
		idleMinute := func() {
			for range 60 {
				b.poll("poller", otherIP)
				time.Sleep(time.Second)
			}
		}
		idleMinute()
		few := f.trafficDuring(idleMinute)
		const many = 30_000 // Their list does not fit in one message.
		for i := range many {
			b.connect(fmt.Sprint("edge-", i), fmt.Sprintf("10.1.%d.%d", i/256, i%256))
		}
		late := f.start(3, disk{})
		time.Sleep(settleTime)
		a.exit(fleet.Left)
		if traffic := f.trafficDuring(idleMinute); traffic > 2*few { // Only the numbers get longer.
			t.Errorf("idle servers exchange %d bytes a minute, and %d with one client", traffic, few)
		}
		b.losePower()
		time.Sleep(time.Second)
		if gaps := late.Gaps("web").Phrases(false); len(gaps) != 1 || !strings.Contains(gaps[0], "30001 Envoys") ||
			!strings.HasSuffix(gaps[0], "edge-10@10.1.0.10, ...") {
			t.Errorf("the gaps are %q", gaps)
		}
	})
}

func TestDrainWaitsForAnEnvoyThatConnectedJustBeforeItsServerCrashed(t *testing.T) {
	inFleet(t, func(t *testing.T, _ *testFleet, a, b *testServer) {
		b.connect("edge", edgeIP)
		time.Sleep(10 * time.Millisecond) // Less than a tick.
		b.exit(fleet.Dead)
		b.change(func() { b.member.Since = time.Now() })
		time.Sleep(draintime.FastFailover)
		if got := a.judgeDrain("web"); !strings.Contains(got.WaitingFor, "edge") {
			t.Errorf("the verdict is %+v", got)
		}
	})
}

func TestEnvoyThatWasStoppedBeforeItsServerCrashedHoldsUpNoDrain(t *testing.T) {
	inFleet(t, func(t *testing.T, _ *testFleet, a, b *testServer) {
		stopped := b.connect("edge", edgeIP)
		time.Sleep(settleTime)
		b.ledger.Close(stopped, false, time.Now())
		b.crash()
		time.Sleep(draintime.FastFailover)
		if got := a.judgeDrain("web"); got != (barrier.MemberDrain{}) {
			t.Errorf("the verdict is %+v", got)
		}
	})
}

func TestDrainWaitsTwentySecondsForAnEnvoyOfACrashedServer(t *testing.T) {
	for name, afterCrash := range map[string]func(f *testFleet, onDisk disk) (judging *testServer){
		"it stays down": func(f *testFleet, _ disk) *testServer { return f.a },
		"it is restarted": func(f *testFleet, onDisk disk) *testServer {
			f.start(2, onDisk)
			return f.a
		},
		"it is restarted without its data": func(f *testFleet, _ disk) *testServer {
			f.start(2, disk{})
			return f.a
		},
		"it was the only server, and gossip has forgotten it": func(f *testFleet, onDisk disk) *testServer {
			f.a.exit(fleet.Left)
			f.locked(func() { f.a.forgotten, f.b.forgotten = true, true })
			return f.start(2, onDisk)
		},
	} {
		t.Run(name, func(t *testing.T) {
			inFleet(t, func(t *testing.T, f *testFleet, _, b *testServer) {
				b.connect("edge", edgeIP)
				time.Sleep(time.Second)
				var onDisk disk
				b.change(func() { onDisk = b.saved })
				b.crash()
				s := afterCrash(f, onDisk)
				time.Sleep(draintime.SlowFailover - time.Second)
				if got := s.judgeDrain("web"); !strings.Contains(got.WaitingFor, "edge") {
					t.Errorf("shortly before the limit, the verdict is %+v", got)
				}
				time.Sleep(2 * time.Second)
				if got := s.judgeDrain("web"); got.WaitingFor != "" || !strings.Contains(got.Warning, "edge") {
					t.Errorf("after the limit, the verdict is %+v", got)
				}
			})
		})
	}
}

// A gRPC application fails over only if the address of its EDS server also leads to other servers.
func TestDrainWarnsOfGRPCClientsThatDoNotFailOver(t *testing.T) {
	for moved, want := range []string{
		"2 of its gRPC programs have not reached another (app-0@10.0.1.1, app-1@10.0.1.1)",
		"1 of its gRPC programs has not reached another (app-1@10.0.1.1)",
		"",
	} {
		inFleet(t, func(t *testing.T, _ *testFleet, a, b *testServer) {
			b.connect("app-0", edgeIP)
			b.connect("app-1", edgeIP)
			b.crash()
			for i := range moved {
				a.connect(fmt.Sprint("app-", i), edgeIP)
			}
			time.Sleep(draintime.FastFailover)
			got := a.judgeDrain("web")
			if got.WaitingFor != "" || !strings.Contains(got.Warning, want) || (got.Warning == "") != (want == "") {
				t.Errorf("after %d have moved, the verdict is %+v", moved, got)
			}
			if got := a.judgeDrain("shop"); got != (barrier.MemberDrain{}) {
				t.Errorf("for a service that they do not call, the verdict is %+v", got)
			}
			time.Sleep(draintime.SlowFailover)
			if got := a.judgeDrain("web"); got != (barrier.MemberDrain{}) {
				t.Errorf("long after the crash, the verdict is %+v", got)
			}
		})
	}
}

func TestStrandedEnvoyIsRecognizedByItsProcessOrItsSuccessor(t *testing.T) {
	for name, then := range map[string]func(a *testServer){
		"it moves from another address": func(a *testServer) { a.connectProcess("edge", otherIP, "first") },
		"it is restarted":               func(a *testServer) { a.connectProcess("edge", edgeIP, "second") },
		"it reports its exit":           func(a *testServer) { a.reportExit("first") },
	} {
		t.Run(name, func(t *testing.T) {
			inFleet(t, func(t *testing.T, _ *testFleet, a, b *testServer) {
				b.connectProcess("edge", edgeIP, "first")
				b.losePower()
				expectGaps(t, notMoved, true, a)
				then(a)
				expectGaps(t, "", false, a)
			})
		})
	}
}

// reportFor lets the process "first" report for the given time.
func (s *testServer) reportFor(d time.Duration) {
	for range d / client.EnvoyReportEvery {
		s.report("first", nil)
		time.Sleep(client.EnvoyReportEvery)
	}
}

func TestEnvoyThatReportsWithoutAServerIsCutOffForAsLongAsItRuns(t *testing.T) {
	inFleet(t, func(t *testing.T, f *testFleet, a, b *testServer) {
		c := f.start(3, disk{})
		b.connectProcess("edge", edgeIP, "first")
		a.reportFor(time.Minute)
		expectGaps(t, "", false, a, c)

		b.crash()
		time.Sleep(time.Second)
		f.dismiss(a.Gaps("web").Blocking[0].Dismiss)
		if gaps := a.Gaps("web"); len(gaps.Blocking) > 0 || len(gaps.ForDisplay().Blocking) == 0 || !a.Unconnected()["edge@"+edgeIP] {
			t.Errorf("between the server's dismissal and the next report, the gaps are %+v", gaps)
		}
		a.reportFor(2 * time.Hour)
		expectGaps(t, edgeIsCutOff, true, a, c)
		if list := c.CutOff(); len(list) != 1 || !observed.IsCutOffProblem(list[0], time.Now()) || !c.Unconnected()["edge@"+edgeIP] {
			t.Errorf("the server that gets no reports lists %+v", list)
		}
		if _, found := a.Find(t.Context(), "edge", netip.MustParseAddr(edgeIP)); !found {
			t.Error("its reports would be refused")
		}

		f.dismiss(a.Gaps("web").Blocking[0].Dismiss)
		a.reportFor(time.Minute)
		if gaps := c.Gaps("web"); len(gaps.Blocking) > 0 || len(gaps.ForDisplay().Blocking) != 1 {
			t.Errorf("after its own dismissal, the gaps are %+v", gaps)
		}
		c.connectProcess("edge", edgeIP, "first")
		time.Sleep(settleTime)
		if gaps := a.Gaps("web"); len(gaps.ForDisplay().Blocking) > 0 || len(a.Unconnected()) > 0 {
			t.Errorf("after its return, the gaps are %+v", gaps)
		}
	})
}

func TestReportingEnvoyIsNotCutOffWhileAServerMayHaveIt(t *testing.T) {
	for name, play := range map[string]func(f *testFleet){
		"it reaches the other server from another address": func(f *testFleet) { f.b.connectProcess("edge", otherIP, "first") },
		"its bootstrap has no process ID":                  func(f *testFleet) { f.b.connect("edge", edgeIP) },
		"the other server does not answer":                 func(f *testFleet) { f.locked(func() { f.b.isDeaf = true }) },
		"the other server is silent":                       func(f *testFleet) { f.b.crash() },
		"the other server publishes no list":               func(f *testFleet) { f.startLastRelease(3) },
	} {
		t.Run(name, func(t *testing.T) {
			inPair(t, func(f *testFleet) {
				play(f)
				time.Sleep(settleTime)
				f.a.reportFor(time.Minute)
				expectGaps(f.t, "", false, f.a)
			})
		})
	}
}

func TestReportingEnvoyThatPollsAgainIsNoLongerCutOff(t *testing.T) {
	inFleet(t, func(t *testing.T, _ *testFleet, a, b *testServer) {
		a.reportFor(time.Minute)
		expectGaps(t, edgeIsCutOff, true, a, b)
		b.poll("edge", edgeIP)
		expectGaps(t, "", false, a, b)
	})
}

func TestFindKnowsConnectedAndRecentEnvoysOfEveryServer(t *testing.T) {
	inFleet(t, func(t *testing.T, _ *testFleet, a, b *testServer) {
		expect := func(when string, want bool) {
			t.Helper()
			for _, s := range []*testServer{a, b} {
				machine, found := s.Find(t.Context(), "edge", netip.MustParseAddr(edgeIP))
				if found != want || (machine == "web-1") != want {
					t.Errorf("%s: got %q, %t", when, machine, found)
				}
			}
		}
		b.ledger.SetMachines(b.member.Gossip.Addr(), func(netip.Addr) string { return "web-1" })
		expect("before it connects", false)
		c := b.connect("edge", edgeIP)
		expect("just after it has connected", true)
		time.Sleep(2 * time.Hour)
		expect("while it is connected", true)
		b.ledger.Close(c, false, time.Now())
		b.ledger.Close(b.connect("edge", edgeIP), false, time.Now())
		time.Sleep(time.Minute)
		expect("soon after its last connection", true)
		time.Sleep(envoyreports.RecentClient)
		expect("long after that", false)
	})
}
