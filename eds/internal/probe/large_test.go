//go:build !race || long

package probe

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rollcall-fleet/rollcall/internal/testutil/prereq"
)

func TestUnreachableMachineIsDetectedInAboutASecond(t *testing.T) {
	prereq.LongSimulation(t)
	const rounds = 40
	for name, change := range map[string]func(*testbed){"library": func(*testbed) {}, "wrapper": wrapAll} {
		var out, back []time.Duration
		for range rounds {
			runOnQuietFleet(t, 10, func(s *testbed) {
				since := time.Now()
				s.do(3, "dark")
				for late := time.After(2 * time.Second); s.evidence(3).Verdict == Good && time.Since(since) < 2*time.Second; {
					select {
					case <-s.p.Changed():
					case <-late:
					}
				}
				e := s.evidence(3)
				if e.Verdict != Silent || !e.Unconfirmed {
					t.Fatalf("%s: the evidence is %+v, want silent and unconfirmed", name, e)
				}
				out = append(out, e.Since.Sub(since))
				s.pass(rand.N(400 * time.Millisecond))
				since = time.Now()
				s.do(3, "light")
				s.pass(time.Second)
				if e = s.evidence(3); e.Verdict != Good || e.Unconfirmed {
					t.Fatalf("%s: after the recovery, the evidence is %+v, want good", name, e)
				}
				back = append(back, e.Since.Sub(since))
			}, change)
		}
		slices.Sort(out)
		t.Logf("%s: detection took %v (median) and %v (worst); recovery took %v (worst)", name, out[rounds/2], out[rounds-1], slices.Max(back))
		if out[rounds/2] > 900*time.Millisecond || out[rounds-1] > 1100*time.Millisecond || slices.Max(back) > 220*time.Millisecond {
			t.Errorf("%s: too slow, want detection in 900 ms (median) and 1.1 s (worst), and recovery in 220 ms", name)
		}
	}
}

// By default, a firewall rejects packets with ICMP. Established connections ignore those messages and time out. The
// kernel also limits their rate, so some new connections time out too.
func TestFirewallThatRejectsWithICMPTakesNoEndpointOut(t *testing.T) {
	prereq.LongSimulation(t)
	silent := func(h *host) { h.dropped = true }
	refuses := func(h *host) { h.icmp = true }
	for kind, change := range map[string]func(*Target){"library": func(*Target) {}, "wrapper": useWrapper, "tcp": tcp, "registered": func(t *Target) { t.ThirdParty = true }} {
		for ports, reject := range map[string]struct{ port, gossip func(*host) }{
			"both refuse": {refuses, refuses}, "the gossip port times out": {refuses, silent}, "the serving port times out": {silent, refuses},
		} {
			for _, udpRejected := range []bool{false, true} { // Other members still reach the process over UDP.
				t.Run(fmt.Sprintf("%s, %s, udp %t", kind, ports, !udpRejected), func(t *testing.T) {
					runOnQuietFleet(t, 3, func(s *testbed) {
						s.do(0, "others")
						s.do(0, "answer/30ms")
						s.port(0).set(reject.port)
						s.gossip(0).set(func(h *host) { reject.gossip(h); h.udpRejected = udpRejected })
						for range 10_000 {
							s.pass(time.Millisecond)
							if v := s.evidence(0).Verdict; v != Good && v != Contradicted {
								t.Fatalf("the verdict is %q, want good or contradicted", v)
							}
						}
						s.want(0, Contradicted)
						s.do(0, "die")
						s.pass(5 * time.Second)
						if v := s.evidence(0).Verdict; v == Good || v == Contradicted {
							t.Errorf("the verdict is %q after the process died, want a failure", v)
						}
					}, func(s *testbed) { change(&s.targets[0]) })
				})
			}
		}
	}
}

func TestProbesAreSpreadEvenlyOverTime(t *testing.T) {
	prereq.LongSimulation(t)
	const n, slots = 2000, 10
	inVirtualTime(t, n, func(t *testing.T, s *testbed) {
		s.p.Watch(sortedTargets(s.targets))
		requests := 0
		for round := range 3 {
			for slot := range slots {
				s.pass(DefaultInterval / slots)
				now := 0
				for i := range s.targets {
					now += s.port(i).get().requests
				}
				if got := now - requests; got < n/slots*7/10 || got > n/slots*13/10 {
					t.Errorf("got %d probes in slot %d of second %d, want about %d", got, slot, round, n/slots)
				}
				requests = now
			}
		}
		if requests != 3*n {
			t.Errorf("%d probes in 3 s, want %d", requests, 3*n)
		}
	})
}

func TestRecoveredMachineIsHealthyWithinOneRedialInterval(t *testing.T) {
	prereq.LongSimulation(t)
	const latency = 55 * time.Millisecond
	for range 50 {
		runOnQuietFleet(t, 10, func(s *testbed) {
			s.do(3, "syn/"+latency.String())
			s.do(3, "dark")
			s.pass(2*time.Second + rand.N(time.Second))
			s.want(3, Silent)
			s.do(3, "light")
			s.pass(minRedialInterval + 5*time.Millisecond) // The in-memory network only drops a packet on arrival.
			s.want(3, Good)
		})
	}
}

func TestKillingNineOfFiftyEndpointsMarksOnlyThoseNineDeadImmediately(t *testing.T) {
	prereq.LongSimulation(t)
	inVirtualTime(t, 50, func(t *testing.T, s *testbed) {
		s.watch(s.targets...)
		s.pass(10 * time.Second)
		dies := func(i int) bool { return i%6 == 0 } // This selects 9 endpoints.
		for i := range s.targets {
			if dies(i) {
				s.do(i, "die")
			}
		}
		synctest.Wait()
		check := func() {
			t.Helper()
			for i := range s.targets {
				if dies(i) {
					s.want(i, Dead)
				} else {
					s.want(i, Good)
				}
			}
		}
		check() // No virtual time has passed.
		s.pass(time.Minute)
		check()
		if s.pingCount > 0 {
			t.Errorf("got %d gossip pings, want 0", s.pingCount)
		}
	})
}

func TestFastFailureDetectionIsSkippedWhenTwoMachinesBecomeUnreachableTogether(t *testing.T) {
	prereq.LongSimulation(t)
	for name, before := range map[string]func(s *testbed){
		"another machine is lost at the same moment": func(s *testbed) { s.do(0, "dark") },
		"another machine is lost slightly earlier":   func(s *testbed) { s.do(0, "dark"); s.pass(40 * time.Millisecond) },
	} {
		runOnQuietFleet(t, 10, func(s *testbed) {
			before(s)
			s.do(5, "dark")
			s.pass(1500 * time.Millisecond)
			if s.want(5, Good); t.Failed() {
				t.Fatal(name)
			}
			s.pass(5 * time.Second)
			if e := s.evidence(5); e.Verdict != Silent || e.Unconfirmed {
				t.Errorf("%s: the evidence is %+v, want silent and confirmed", name, e)
			}
		})
	}
}
