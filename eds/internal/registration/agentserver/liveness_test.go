package agentserver

import (
	"context"
	"fmt"
	"log/slog"
	"net/netip"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/google/uuid"

	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/agentproto"
)

// fakeConn is the connection of an agent, which is heard for as long as it is not cut.
type fakeConn struct {
	mu  sync.Mutex
	cut time.Time
}

func (w *fakeConn) Heard() (uuid.UUID, time.Time) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.cut.IsZero() {
		return uuid.UUID{7}, time.Now()
	}
	return uuid.UUID{7}, w.cut
}

func (w *fakeConn) set(cut time.Time) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.cut = cut
}

func (r *fixture) becomes(what string, within time.Duration, ok func(m *fleet.Member) bool) {
	r.Helper()
	for start := time.Now(); !ok(r.registration()); time.Sleep(time.Millisecond) {
		if time.Since(start) > within {
			r.Fatalf("not %s within %s: %+v", what, within, r.registration())
		}
	}
}

func TestAMachineThatVanishesIsKnownSoon(t *testing.T) {
	for name, there := range map[string]bool{"nothing of it is heard": false, "its kernel answers": true} {
		within := 1500 * time.Millisecond
		if there { // its agent may be busy
			within += extendedAgentTimeout
		}
		t.Run(name, func(t *testing.T) {
			withFixture(t, func(r *fixture) {
				r.MachineReachable = func(ctx context.Context, agent uuid.UUID, ports []netip.AddrPort) bool {
					if agent != (uuid.UUID{7}) || !slices.Equal(ports, []netip.AddrPort{address}) {
						t.Errorf("%s is looked for, at %s", agent, ports)
					}
					if !there {
						<-ctx.Done()
					}
					return there
				}
				line := new(fakeConn)
				a, end := r.through(line, "docker")
				defer end()
				r.hear(a, r.entry(agentproto.Running, "a"))
				r.hears(agentproto.Reply{Instance: "a", Served: true})
				time.Sleep(10 * time.Second)
				line.set(time.Now())
				if there {
					time.Sleep(extendedAgentTimeout - time.Second)
					if m := r.registration(); m.Liveness != fleet.Alive {
						t.Errorf("its agent hangs for 4 s, and it is %+v", m)
					}
				}
				r.becomes("late", within, func(m *fleet.Member) bool {
					return m.Liveness == fleet.Dead && m.Registered.Vanished == !there && m.Probe.Interval == 0
				})
				line.set(time.Time{})
				r.becomes("back", time.Second, func(m *fleet.Member) bool { return m.Liveness == fleet.Alive && !m.Registered.Vanished })
			})
		})
	}
}

// Its tunnel is open for a while.
func TestMachineThatVanishesAfterAnotherOneIsKnownSoon(t *testing.T) {
	withFixture(t, func(r *fixture) {
		r.MachineReachable = func(context.Context, uuid.UUID, []netip.AddrPort) bool { return false }
		first, second := new(fakeConn), new(fakeConn)
		_, end := r.through(first, "of another machine")
		defer end()
		a, end := r.through(second, "docker")
		defer end()
		r.hear(a, r.entry(agentproto.Running, "a"))
		r.hears(agentproto.Reply{Instance: "a", Served: true})
		first.set(time.Now())
		time.Sleep(extendedAgentTimeout + time.Second)
		second.set(time.Now())
		r.becomes("late", 1500*time.Millisecond, func(m *fleet.Member) bool { return m.Liveness == fleet.Dead })
	})
}

// It is rather this server that hears nothing.
func TestManyAgentsThatAreSilentAtOnceAreNotGoneAtOnce(t *testing.T) {
	withFixture(t, func(r *fixture) {
		r.MachineReachable = func(context.Context, uuid.UUID, []netip.AddrPort) bool { return false }
		var lines []*fakeConn
		for range 4 {
			line := new(fakeConn)
			a, end := r.through(line, fmt.Sprintf("docker %d", len(lines)))
			defer end()
			if lines = append(lines, line); len(lines) == 1 {
				r.hear(a, r.entry(agentproto.Running, "a"))
				r.hears(agentproto.Reply{Instance: "a", Served: true})
			}
		}
		for _, line := range lines {
			line.set(time.Now())
		}
		time.Sleep(4 * time.Second)
		if m := r.registration(); m.Liveness != fleet.Alive {
			t.Errorf("after 4 s it is %+v", m)
		}
		r.becomes("late", 3*time.Second, func(m *fleet.Member) bool { return m.Liveness == fleet.Dead })
	})
}

// slowLog takes its time for each line.
type slowLog struct{ write func() }

func (l slowLog) Write(b []byte) (int, error) {
	l.write()
	return len(b), nil
}

func TestAgentThatIsHeardWhileItIsGivenUpComesBack(t *testing.T) {
	withFixture(t, func(r *fixture) {
		line := new(fakeConn)
		r.MachineReachable = func(context.Context, uuid.UUID, []netip.AddrPort) bool { return false }
		r.Logger = slog.New(slog.NewTextHandler(slowLog{func() { line.set(time.Time{}); time.Sleep(time.Second) }}, &slog.HandlerOptions{Level: slog.LevelWarn}))
		a, end := r.through(line, "docker")
		defer end()
		r.hear(a, r.entry(agentproto.Running, "a"))
		r.hears(agentproto.Reply{Instance: "a", Served: true})
		line.set(time.Now())
		time.Sleep(time.Minute)
		if m := r.registration(); m.Liveness != fleet.Alive {
			t.Errorf("its agent is heard, and it is %+v", m)
		}
	})
}
