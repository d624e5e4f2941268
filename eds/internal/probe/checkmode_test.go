package probe

import (
	"context"
	"fmt"
	"net"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/healthcheck"
)

// memStream is an in-memory health stream to a member, whose gossip port responds like an HTTP endpoint.
type memStream struct{ net.Conn }

func (s *testbed) stream(ctx context.Context, t Target) (Stream, error) {
	if t.Path == "old" {
		return nil, fmt.Errorf("%w: it is an old one", ErrNoStream)
	}
	conn, err := s.net.dial(ctx, "tcp", t.Gossip.String())
	if err != nil {
		return nil, err
	}
	stream := &memStream{Conn: conn}
	return stream, stream.Ask()
}

func (s *memStream) Ask() error {
	_, err := s.Write([]byte("?"))
	return err
}

func (s *memStream) Read() (bool, error) {
	b := make([]byte, 1024)
	n, err := s.Conn.Read(b)
	return strings.Contains(string(b[:n]), " 200 "), err
}

func useWrapper(t *Target) { t.Kind = fleet.ProbeNone }

// The health of an application behind rollcall's wrapper is requested from the wrapper. The scripts work like those in
// rules_test.go, with three more assertions:
//   - =untouched: the application has received no connection.
//   - =alone: the application is good, and its wrapper is known to be gone.
//   - =watched: the application is good, and its wrapper has verified that.
func TestApplicationIsProbedThroughItsWrapperProcessUntilTheWrapperDies(t *testing.T) {
	for _, tt := range []struct{ name, script string }{
		{"a wrapper that answers", "10m =steady =untouched"},
		{"a wrapper that reports an unhealthy application", "10s health/503 2s =failing =untouched health/200 1s =good"},
		{"both die at once", "10s die 5ms =dead 1m =dead"},
		{"both die, and the application accepts for a moment longer", "10s leave 1ms quit 10ms =dead 1m =dead"},
		{"the wrapper dies", "10s leave 15ms =good =alone 10m =steady =alone"},
		{"the wrapper dies, and the workers a moment later", "10s leave 15ms =alone 100ms =alone quit 20ms =dead 1m =dead"},
		{"the wrapper dies, and the workers some seconds later", "10s leave 5s =alone quit 300ms =dead 1m =dead"},
		{"the wrapper dies, and the application later", "10s leave 1m =alone quit 1100ms =dead 1m =dead"},
		{"the port is reused after the wrapper and then the application died", "10s leave 1m =alone quit 1100ms =dead start leave 10m =dead"},
		{"the port is reused after both died at once", "10s die 5ms =dead start leave 10m =dead"},
		{"the wrapper dies after it reported an unhealthy application", "10s health/503 5s =failing leave 10m =refused"},
		{"the wrapper can be reached again", "10s leave 10s =alone return 10s =good =watched 1m =steady"},
		{"the wrapper is stopped", "10s halt 2500ms =silent 10m =silent thaw 1s =good =watched"},
		{"both are stopped while the kernel still accepts connections", "10s freeze 2500ms =silent 1m =silent"},
		{"a firewall rejects connections to the wrapper", "10s rejectgossip 20ms =good =alone 10m =steady allow 10s =watched"},
		{"a firewall drops connections to the wrapper", "10s dropgossip 5s =good =alone 10m =steady allow 10s =watched"},
		{"the machine becomes unreachable", "10s dark 1499ms =good 1001ms =silent 1m =silent light 1s =good =watched"},
		{"the wrapper dies while the application's accept queue is full", "10s syn/800ms leave 600ms =good syn/0s 1100ms =good =alone 1m =steady"},
		{"the wrapper dies, and the application's port times out", "10s syn/1h leave 5s =silent 1m =silent"},
		{"the wrapper's stream breaks", "10s idle/300ms 10m =steady"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := newTestbed(t, 1, 0)
				defer s.stop()
				useWrapper(&s.targets[0])
				s.watch(s.targets...)
				s.want(0, Good)
				since := s.evidence(0).Since
				for action := range strings.FieldsSeq(tt.script) {
					e := s.evidence(0)
					if d, err := time.ParseDuration(action); err == nil {
						s.pass(d)
						continue
					}
					switch want, isVerdict := strings.CutPrefix(action, "="); {
					case action == "=steady":
						if e.Verdict != Good || !e.Since.Equal(since) {
							t.Errorf("the verdict became %q %v after the start, want good throughout", e.Verdict, e.Since.Sub(since))
						}
					case action == "=untouched":
						if n := len(s.port(0).get().dials); n != 0 {
							t.Errorf("the application received %d connections, want 0", n)
						}
					case action == "=alone" || action == "=watched":
						if e.Verdict != Good || e.WrapperGone != (action == "=alone") || e.Verified == e.WrapperGone {
							t.Errorf("%s does not hold for the evidence %+v", action, e)
						}
					case isVerdict:
						s.want(0, Verdict(want))
					default:
						s.do(0, action)
					}
				}
				if n := s.port(0).open(); n > 0 {
					t.Errorf("%d connections to the application are open, want 0", n)
				}
			})
		})
	}
}

// stuckStream is a stream whose member never reads, so writes block until they time out.
type stuckStream struct{ *memStream }

func (s stuckStream) Ask() error {
	time.Sleep(10 * time.Second) // The write timeout of a link.
	return context.DeadlineExceeded
}

// A member that stops reading its stream blocks writes, which must not block the prober's loop.
func TestBlockedHealthStreamsDoNotDelayProbesOfOtherEndpoints(t *testing.T) {
	const stuck = 30
	inVirtualTime(t, 1+stuck, func(t *testing.T, s *testbed) {
		for i := range stuck {
			useWrapper(&s.targets[1+i])
		}
		stream := s.p.opts.Stream
		s.p.opts.Stream = func(ctx context.Context, t Target) (Stream, error) {
			opened, err := stream(ctx, t)
			if err != nil {
				return nil, err
			}
			return stuckStream{opened.(*memStream)}, nil
		}
		s.watch(s.targets...)
		s.pass(10 * time.Second)
		s.want(0, Good)
		s.do(0, "die")
		s.pass(10 * time.Millisecond)
		s.want(0, Dead)
	})
}

func TestGossipMemberThatDoesNotSupportHealthStreamsIsNotProbed(t *testing.T) {
	inVirtualTime(t, 1, func(t *testing.T, s *testbed) {
		useWrapper(&s.targets[0])
		s.targets[0].Path = "old"
		s.watch(s.targets...)
		s.pass(10 * time.Minute)
		if e := s.evidence(0); e.Verdict != Unknown || !e.NoStream || e.Probed {
			t.Errorf("the evidence is %+v, want NoStream without a probe or a verdict", e)
		}
		if n := len(s.port(0).get().dials) + len(s.gossip(0).get().dials); n != 0 {
			t.Errorf("got %d connections, want 0", n)
		}
	})
}

func TestUnansweredStreamOfferIsNoTimeoutEvenIfChecksHaveAShortOne(t *testing.T) {
	inVirtualTime(t, 1, func(t *testing.T, s *testbed) {
		synctest.Wait()
		s.p.opts.Stream = func(context.Context, Target) (Stream, error) {
			time.Sleep(250 * time.Millisecond)
			return nil, ErrNoStream
		}
		useWrapper(&s.targets[0])
		s.targets[0].Timeout = 100 * time.Millisecond
		s.watch(s.targets...)
		s.pass(10 * time.Minute)
		if e := s.evidence(0); e != (Evidence{NoStream: true}) {
			t.Errorf("the evidence is %+v, want only NoStream", e)
		}
	})
}

func TestFirstStreamToADistantMemberCausesNoTimeout(t *testing.T) {
	inVirtualTime(t, 1, func(t *testing.T, s *testbed) {
		useWrapper(&s.targets[0])
		s.gossip(0).set(func(h *host) { h.synDelay = func() time.Duration { return 600 * time.Millisecond } }) // One way.
		s.watch(s.targets...)
		s.pass(10 * time.Second)
		s.want(0, Good)
		s.net.mu.Lock()
		defer s.net.mu.Unlock()
		if n := s.probes[outcomeTimeout]; n > 0 {
			t.Errorf("%d probes timed out, want none", n)
		}
	})
}

func TestShortTimeoutAppliesOnceTheStreamIsOpen(t *testing.T) {
	inVirtualTime(t, 1, func(t *testing.T, s *testbed) {
		useWrapper(&s.targets[0])
		s.targets[0].Timeout = 100 * time.Millisecond
		s.watch(s.targets...)
		s.pass(10 * time.Second)
		s.do(0, "halt")
		s.pass(1400 * time.Millisecond)
		s.want(0, Silent)
	})
}

// A dead member can no longer report whether it supports streams.
func TestGossipMemberThatDiesBeforeItsHealthStreamOpensIsMarkedDead(t *testing.T) {
	inVirtualTime(t, 1, func(t *testing.T, s *testbed) {
		useWrapper(&s.targets[0])
		s.targets[0].Path = "old"
		s.do(0, "die")
		s.watch(s.targets...)
		s.pass(time.Second)
		s.want(0, Dead)
	})
}

// The application is checked with the configured interval and timeout, however many EDS servers there are.
func TestEDSServersTakeTurnsToCheckAThirdPartyApplication(t *testing.T) {
	const servers, interval = 3, 2 * time.Second
	synctest.Test(t, func(t *testing.T) {
		first := newTestbed(t, 1, 0)
		testbeds := []*testbed{first}
		for range servers - 1 {
			testbeds = append(testbeds, newTestbed(t, 0, 0))
		}
		for i, s := range testbeds {
			defer s.stop()
			if s != first {
				s.p.opts.Dial = first.net.dial
			}
			target := first.targets[0]
			target.ThirdParty, target.Gossip, target.Interval, target.Timeout = true, noPort, interval, 5*time.Second
			target.Turn = healthcheck.Turn{Index: i, Count: servers}
			s.p.Watch(sortedTargets([]Target{target}))
		}
		synctest.Wait()
		first.pass(10 * interval)
		began, before := time.Now(), len(first.port(0).get().dials)
		first.port(0).set(func(h *host) { h.slow = 1900 * time.Millisecond })
		first.pass(30 * interval)
		dials := first.port(0).get().dials[before:]
		for i := 1; i < len(dials); i++ {
			if d := dials[i].Sub(dials[i-1]); d != interval {
				t.Errorf("two checks were %v apart, %v after the start, want one interval", d, dials[i].Sub(began))
			}
		}
		if len(dials) != 30 {
			t.Errorf("%d checks in %v, want 30", len(dials), 30*interval)
		}
		for _, s := range testbeds {
			if e := s.p.Evidence(first.targets[0].Key); e.Verdict != Good || e.TimedOut {
				t.Errorf("the evidence is %+v, want good without a timeout", e)
			}
		}
		first.do(0, "quit")
		first.pass(servers * interval)
		for _, s := range testbeds {
			if e := s.p.Evidence(first.targets[0].Key); e.Verdict != Dead {
				t.Errorf("the evidence is %+v after the application exited, want dead", e)
			}
		}
	})
}

// Abandoned requests keep a single-threaded application busy, so it needs time to catch up.
func TestThirdPartyApplicationIsCheckedLessOftenWhileItTimesOut(t *testing.T) {
	const servers, timeout = 3, 5 * time.Second
	inVirtualTime(t, 1, func(t *testing.T, s *testbed) {
		target := s.targets[0]
		target.ThirdParty, target.Gossip, target.Timeout, target.Turn = true, noPort, timeout, healthcheck.Turn{Count: servers}
		s.watch(target)
		s.pass(10 * time.Second)
		s.do(0, "hang")
		s.pass(time.Minute)
		s.want(0, Silent)
		before := len(s.port(0).get().dials)
		s.pass(time.Minute)
		if n := len(s.port(0).get().dials) - before; n < 2 || n > 4 {
			t.Errorf("%d checks in a minute, want one in 20 s", n)
		}
		s.do(0, "thaw")
		s.pass(servers*timeout + timeout)
		s.want(0, Good)
	})
}

// When an address is registered twice, a broken connection to one target is relevant to the other too.
func TestBrokenConnectionTriggersChecksOfOtherTargetsAtTheSameAddress(t *testing.T) {
	inVirtualTime(t, 1, func(t *testing.T, s *testbed) {
		other := s.targets[0]
		other.ID, other.Kind, other.ThirdParty, other.Gossip = otherID, fleet.ProbeTCP, true, noPort
		s.watch(s.targets[0], other)
		s.pass(10 * time.Second)
		verdict := func() Verdict { return s.p.Evidence(other.Key).Verdict }
		if verdict() != Good {
			t.Fatalf("the verdict is %q, want good", verdict())
		}
		s.do(0, "die")
		s.pass(time.Millisecond)
		if verdict() != Dead {
			t.Errorf("the verdict is %q 1 ms after the other target's connection broke, want dead", verdict())
		}
	})
}

// The application is registered twice, and closes each connection without responding. The two targets must not keep
// triggering checks of each other.
func TestDroppedConnectionsCauseNoProbeLoopWhenTwoTargetsShareAnAddress(t *testing.T) {
	inVirtualTime(t, 1, func(t *testing.T, s *testbed) {
		first := s.targets[0]
		first.ThirdParty, first.Gossip = true, noPort
		other := first
		other.ID = otherID
		s.watch(first, other)
		s.pass(10 * time.Second)
		s.do(0, "hangup")
		before := len(s.port(0).get().dials)
		s.pass(10 * time.Second)
		if n := len(s.port(0).get().dials) - before; n > 60 {
			t.Errorf("got %d connections in 10 s, want at most 60", n)
		}
	})
}
