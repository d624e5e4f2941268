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

func TestVanishedHostIsFoundWithinASecond(t *testing.T) {
	prereq.LongSimulation(t)
	const rounds = 40
	for name, change := range map[string]func(*testbed){"library": func(*testbed) {}, "wrapper": wrapped} {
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
					t.Fatalf("%s: %+v", name, e)
				}
				out = append(out, e.Since.Sub(since))
				s.pass(rand.N(400 * time.Millisecond))
				since = time.Now()
				s.do(3, "light")
				s.pass(time.Second)
				if e = s.evidence(3); e.Verdict != Good || e.Unconfirmed {
					t.Fatalf("%s, back: %+v", name, e)
				}
				back = append(back, e.Since.Sub(since))
			}, change)
		}
		slices.Sort(out)
		t.Logf("%s: out after %v in median, %v at worst; back after %v at worst", name, out[rounds/2], out[rounds-1], slices.Max(back))
		if out[rounds/2] > 900*time.Millisecond || out[rounds-1] > 1100*time.Millisecond || slices.Max(back) > 220*time.Millisecond {
			t.Errorf("%s: too late", name)
		}
	}
}

// A firewall that rejects does so with ICMP by default. Connections that stand ignore such messages
// and fall silent, and the kernel sends so few of them that some ports are silent, too.
func TestFirewallThatRejectsWithICMPTakesNoEndpointOut(t *testing.T) {
	prereq.LongSimulation(t)
	silent := func(h *host) { h.dropped = true }
	refuses := func(h *host) { h.icmp = true }
	for way, change := range map[string]func(*Target){"library": func(*Target) {}, "wrapper": behind, "tcp": tcp, "registered": func(t *Target) { t.ThirdParty = true }} {
		for ports, reject := range map[string]struct{ port, gossip func(*host) }{
			"both refuse": {refuses, refuses}, "the gossip port is silent": {refuses, silent}, "the endpoint's port is silent": {silent, refuses},
		} {
			for _, walled := range []bool{false, true} { // off over UDP, too, but not for others
				t.Run(fmt.Sprintf("%s, %s, udp %t", way, ports, !walled), func(t *testing.T) {
					runOnQuietFleet(t, 3, func(s *testbed) {
						s.do(0, "others")
						s.do(0, "answer/30ms")
						s.port(0).set(reject.port)
						s.gossip(0).set(func(h *host) { reject.gossip(h); h.walled = walled })
						for range 10_000 {
							s.pass(time.Millisecond)
							if v := s.evidence(0).Verdict; v != Good && v != Contradicted {
								t.Fatalf("it is %q", v)
							}
						}
						s.want(0, Contradicted)
						s.do(0, "die")
						s.pass(5 * time.Second)
						if v := s.evidence(0).Verdict; v == Good || v == Contradicted {
							t.Errorf("it is %q after it died", v)
						}
					}, func(s *testbed) { change(&s.targets[0]) })
				})
			}
		}
	}
}

func TestProbesAreSpreadEvenly(t *testing.T) {
	prereq.LongSimulation(t)
	const n, slots = 2000, 10
	inVirtualTime(t, n, func(t *testing.T, s *testbed) {
		s.p.Watch(listOf(s.targets))
		asked := 0
		for round := range 3 {
			for slot := range slots {
				s.pass(DefaultInterval / slots)
				now := 0
				for i := range s.targets {
					now += s.port(i).get().asked
				}
				if got := now - asked; got < n/slots*7/10 || got > n/slots*13/10 {
					t.Errorf("%d probes in tenth %d of second %d, want about %d", got, slot, round, n/slots)
				}
				asked = now
			}
		}
		if asked != 3*n {
			t.Errorf("%d probes in 3 s, want %d", asked, 3*n)
		}
	})
}

func TestConnectionToAHostThatIsBackIsUsedAtOnce(t *testing.T) {
	prereq.LongSimulation(t)
	const way = 55 * time.Millisecond
	for range 50 {
		runOnQuietFleet(t, 10, func(s *testbed) {
			s.do(3, "syn/"+way.String())
			s.do(3, "dark")
			s.pass(2*time.Second + rand.N(time.Second))
			s.want(3, Silent)
			s.do(3, "light")
			s.pass(minRedialInterval + 5*time.Millisecond) // the network in memory loses a packet only on arrival
			s.want(3, Good)
		})
	}
}

func TestNineOfFiftyDieAtOnce(t *testing.T) {
	prereq.LongSimulation(t)
	inVirtualTime(t, 50, func(t *testing.T, s *testbed) {
		s.watch(s.targets...)
		s.pass(10 * time.Second)
		dies := func(i int) bool { return i%6 == 0 } // 9 of them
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
		check() // no time has passed
		s.pass(time.Minute)
		check()
		if s.pinged > 0 {
			t.Errorf("gossip was asked %d times", s.pinged)
		}
	})
}

func TestMachinesThatVanishTogetherAreLeftToTimeouts(t *testing.T) {
	prereq.LongSimulation(t)
	for name, before := range map[string]func(s *testbed){
		"another one vanishes at the same moment": func(s *testbed) { s.do(0, "dark") },
		"another one vanishes a little before":    func(s *testbed) { s.do(0, "dark"); s.pass(40 * time.Millisecond) },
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
				t.Errorf("%s: %+v", name, e)
			}
		})
	}
}
