//go:build !race || long

package probe

import (
	"context"
	"fmt"
	"net/netip"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rollcall-fleet/rollcall/internal/testutil/prereq"
)

// onMachines adds one machine for each size, with that many endpoints. The first machine has the lowest indexes.
func onMachines(sizes ...int) func(*testbed) {
	return func(s *testbed) {
		for machine, size := range sizes {
			for i := range uint16(size) {
				t := target(machine)
				t.Addr = netip.AddrPortFrom(t.Addr.Addr(), 10000+i)
				t.Gossip = netip.AddrPortFrom(t.Addr.Addr(), 20000+i)
				s.add(t)
			}
		}
	}
}

// doFirst applies an action of testbed.do, such as "freeze", to the first n endpoints.
func (s *testbed) doFirst(n int, action string) {
	for i := range n {
		s.do(i, action)
	}
}

// wantFirstSilent fails the test unless the first n endpoints are silent, and all others are good.
func (s *testbed) wantFirstSilent(n int) {
	s.t.Helper()
	for i := range s.targets {
		if i < n {
			s.want(i, Silent)
		} else {
			s.want(i, Good)
		}
	}
}

// pauseEarlier pauses the process of endpoint i for long enough to cause a timeout, and then lets 20 s pass.
func (s *testbed) pauseEarlier(i int) {
	s.do(i, "freeze")
	s.pass(1100 * time.Millisecond)
	s.do(i, "thaw")
	s.pass(20 * time.Second)
}

func TestLostMachineIsRemovedWithinOneAndAHalfSeconds(t *testing.T) {
	prereq.LongSimulation(t)
	histories := map[string]func(*testbed){
		"no earlier timeout":           func(*testbed) {},
		"a timeout on that machine":    func(s *testbed) { s.pauseEarlier(0) },
		"a timeout on another machine": func(s *testbed) { s.pauseEarlier(len(s.targets) - 1) },
	}
	for _, sizes := range [][]int{{1, 1}, {2, 2}, {5, 4}, {3, 3, 3}, {20, 1}, {1, 20}, {40, 10, 10}} {
		for kind, change := range map[string]func(*testbed){"library": func(*testbed) {}, "wrapper": wrapAll} {
			for history, before := range histories {
				t.Run(fmt.Sprint(sizes, " ", kind, " ", history), func(t *testing.T) {
					for range 3 {
						runOnQuietFleet(t, 0, func(s *testbed) {
							before(s)
							s.doFirst(sizes[0], "dark")
							s.pass(1500 * time.Millisecond)
							s.wantFirstSilent(sizes[0])
							s.pass(5 * time.Second)
							s.doFirst(sizes[0], "light")
							s.pass(time.Second)
							s.wantFirstSilent(0)
						}, onMachines(sizes...), change)
					}
				})
			}
		}
	}
}

func TestRarelyProbedEndpointsAreRemovedPromptlyWhenTheirMachineIsUnreachable(t *testing.T) {
	runOnQuietFleet(t, 0, func(s *testbed) {
		s.doFirst(4, "dark")
		s.pass(1500 * time.Millisecond)
		s.wantFirstSilent(4)
	}, onMachines(4, 10), func(s *testbed) {
		for i := 1; i < 4; i++ {
			target := &s.targets[i]
			target.ThirdParty, target.Gossip, target.Interval, target.Timeout = true, noPort, time.Minute, 5*time.Second
		}
	})
}

// Without a gossip port there is no search, so the verdict takes one interval and three timeouts.
func TestUnreachableMachineWithoutAGossipPortIsRemovedAfterThreeProbeTimeouts(t *testing.T) {
	runOnQuietFleet(t, 0, func(s *testbed) {
		s.doFirst(5, "dark")
		s.pass(DefaultInterval + timeoutThreshold*DefaultTimeout + 50*time.Millisecond)
		s.wantFirstSilent(5)
	}, onMachines(5, 4), makeThirdParty)
}

// The guard must know how many endpoints are affected before it sees the first verdict.
func TestAllEndpointsOfALostMachineAreSuspectedBeforeAnyIsMarkedUnreachable(t *testing.T) {
	runOnQuietFleet(t, 0, func(s *testbed) {
		s.doFirst(5, "dark")
		for range 300 {
			s.pass(5 * time.Millisecond)
			silent, unsuspected := 0, 0
			for i := range 5 {
				e := s.evidence(i)
				silent += boolToInt(e.Verdict == Silent)
				unsuspected += boolToInt(e.Verdict == Good && !e.TimedOut)
			}
			if silent > 0 && unsuspected > 0 {
				t.Fatalf("%d endpoints are silent while %d have not timed out", silent, unsuspected)
			}
		}
		s.wantFirstSilent(5)
	}, onMachines(5, 20), func(s *testbed) { s.targets[4].ThirdParty, s.targets[4].Interval = true, time.Minute })
}

// The kernel of a busy machine still accepts connections, so its endpoints' shared timeouts delay the verdicts.
func TestEndpointsStayInServiceWhenTheirMachineStallsForFiveSeconds(t *testing.T) {
	for _, change := range []func(*testbed){func(*testbed) {}, wrapAll, makeThirdParty} {
		runOnQuietFleet(t, 0, func(s *testbed) {
			s.doFirst(5, "freeze")
			s.pass(5 * time.Second)
			s.wantFirstSilent(0)
		}, onMachines(5, 4), change)
	}
}

func TestEndpointStaysHealthyWhenAnotherEndpointOnItsMachineIsUnreachable(t *testing.T) {
	runOnQuietFleet(t, 0, func(s *testbed) {
		since := s.evidence(1).Since
		s.do(0, "dark")
		s.pass(2500 * time.Millisecond)
		s.wantFirstSilent(1)
		if e := s.evidence(1); !e.Since.Equal(since) {
			t.Errorf("the neighbour's verdict has changed in the meantime: %+v", e)
		}
	}, onMachines(2, 10), func(s *testbed) { s.targets[1].ThirdParty, s.targets[1].Interval = true, time.Minute })
}

func TestUnreachableMachineStaysInServiceIfGossipPeersCanReachIt(t *testing.T) {
	runOnQuietFleet(t, 0, func(s *testbed) {
		s.do(0, "others")
		s.doFirst(3, "dark")
		for range 200 {
			s.pass(100 * time.Millisecond)
			for i := range 3 {
				if s.evidence(i).Verdict == Silent {
					t.Fatalf("endpoint %d is silent, want it to stay in service", i)
				}
			}
		}
		s.want(0, Contradicted)
	}, onMachines(3, 3))
}

// A process that has exited answers nobody, which says nothing about its machine.
func TestProcessExitDuringAPartitionRemovesNoOtherEndpointOnItsMachine(t *testing.T) {
	for name, change := range map[string]func(*testbed){
		"member": func(*testbed) {},
		"registered": func(s *testbed) {
			s.targets[1].Registered, s.targets[1].Gossip = true, netip.AddrPort{}
			synctest.Wait()
			s.p.opts.ReachedByPeer = func(context.Context, Target) bool { return true }
		},
	} {
		t.Run(name, func(t *testing.T) {
			runOnQuietFleet(t, 0, func(s *testbed) {
				s.do(0, "others")
				s.doFirst(2, "dark")
				s.do(0, "freeze") // Its kernel's resets would be lost, so an exit looks like this.
				for range 100 {
					s.pass(50 * time.Millisecond)
					s.want(1, Good)
				}
				s.want(0, Silent)
			}, onMachines(2, 10), change, func(s *testbed) { s.targets[1].ThirdParty, s.targets[1].Interval = true, time.Minute })
		})
	}
}

// When the network returns, one machine answers first. That must not count against those that have not answered yet.
func TestShortOutageOfSeveralMachinesRemovesNoEndpoint(t *testing.T) {
	prereq.LongSimulation(t)
	for outage := 100 * time.Millisecond; outage <= 1400*time.Millisecond; outage += 25 * time.Millisecond {
		runOnQuietFleet(t, 0, func(s *testbed) {
			s.pauseEarlier(8)
			start := time.Now()
			s.doFirst(6, "dark")
			s.pass(outage)
			s.doFirst(6, "light")
			s.pass(5 * time.Second)
			for i := range s.targets {
				if e := s.evidence(i); e.Verdict != Good || e.Since.After(start) {
					t.Fatalf("after an outage of %v, endpoint %d has %+v, want good throughout", outage, i, e)
				}
			}
		}, onMachines(3, 3, 3))
	}
}

func TestEndpointsStayHealthyOnAMachineWith20PercentPacketLoss(t *testing.T) {
	prereq.LongSimulation(t)
	runOnQuietFleet(t, 0, func(s *testbed) {
		start := time.Now()
		for i := range 10 {
			s.port(i).lossy(0.2)
			s.gossip(i).lossy(0.2)
		}
		s.pass(10 * time.Minute)
		for i := range s.targets {
			if e := s.evidence(i); e.Verdict != Good || e.Since.After(start) {
				t.Errorf("endpoint %d has %+v, want good throughout", i, e)
			}
		}
	}, onMachines(10, 2), func(s *testbed) { s.p.opts.Ping = lossyPing(0.2) })
}
