package gossip

import (
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/uuid"
	"github.com/hashicorp/memberlist"

	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/gossip/internal/message"
)

// served starts EDS servers, and upstreams that have them for seeds.
func (w *simNetwork) served(servers, upstreams int, opts Options) (eds, others []*Pool) {
	w.t.Helper()
	for range servers {
		opts.Member, opts.Seeds = fleet.Member{ID: uuid.New(), Role: fleet.RoleEDS, Version: fleet.FormatVersion, Started: time.Now()}, seedOf(eds...)
		eds = append(eds, w.open(opts))
	}
	for range upstreams {
		opts.Member, opts.Seeds = upstreamMember(), seedOf(eds...)
		others = append(others, w.open(opts))
	}
	n := servers + upstreams
	w.within(time.Minute, "all see each other", all(slices.Concat(eds, others), fleet.Alive, n))
	return eds, others
}

// never fails the test if one of pools lists a member in a state within the time. It looks
// after each change of a list.
func (w *simNetwork) never(pools []*Pool, l fleet.Liveness, within time.Duration) {
	w.t.Helper()
	var watching sync.WaitGroup
	for i, p := range pools {
		watching.Go(func() {
			for end := time.After(within); ; {
				if count(p, l) > 0 {
					w.t.Errorf("member %d lists one that is %s: %+v", i, l, p.Members())
					return
				}
				select {
				case <-p.Changed():
				case <-end:
					return
				}
			}
		})
	}
	watching.Wait()
	if w.t.Failed() {
		w.t.FailNow()
	}
}

// leaves has p leave as an upstream does, and returns how long that took.
func leaves(t *testing.T, p *Pool) time.Duration {
	start := time.Now()
	if err := p.Leave(t.Context()); err != nil {
		t.Error(err)
	}
	return time.Since(start)
}

const atOnce = 2 * initialHandoffTimeout // an answer may be lost with a member that leaves too

func TestUpstreamsThatLeaveTogetherLeaveAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newSimNetwork(t, 31)
		eds, ups := w.served(1, 25, Options{})
		var leaving sync.WaitGroup
		for _, p := range ups {
			leaving.Go(func() {
				if took := leaves(t, p); took > atOnce {
					t.Errorf("it took %s to leave", took)
				}
			})
		}
		leaving.Wait()
		w.never(eds, fleet.Dead, 2*time.Second)
		if !all(eds, fleet.Left, 25)() {
			t.Errorf("the EDS server knows of %d", count(eds[0], fleet.Left))
		}
	})
}

// slowDialTransport delays outgoing connections, but not packets.
type slowDialTransport struct {
	memberlist.Transport
	delay  *atomic.Int64
	closed chan struct{}
}

func (t slowDialTransport) DialTimeout(addr string, timeout time.Duration) (net.Conn, error) {
	select {
	case <-time.After(time.Duration(t.delay.Load())):
		return t.Transport.DialTimeout(addr, timeout)
	case <-t.closed:
		return nil, net.ErrClosed
	}
}

func (t slowDialTransport) Shutdown() error {
	close(t.closed)
	return t.Transport.Shutdown()
}

func TestLeaveWaitsALimitedTimeForTheReportOfACrash(t *testing.T) {
	for dialTime, arrives := range map[time.Duration]bool{300 * time.Millisecond: true, time.Hour: false} {
		synctest.Test(t, func(t *testing.T) {
			w := newSimNetwork(t, 34)
			eds, rest := w.served(2, 4, Options{})
			var delay atomic.Int64
			w.wrap = func(t memberlist.Transport) memberlist.Transport {
				return slowDialTransport{t, &delay, make(chan struct{})}
			}
			p := w.open(Options{Seeds: seedOf(eds...)})
			w.within(10*time.Second, "it has joined", all(slices.Concat(eds, rest, []*Pool{p}), fleet.Alive, 7))

			delay.Store(int64(dialTime))
			if err := p.ReportCrashes(&fleet.Crashes{ExitCode: 137, Final: true}); err != nil {
				t.Fatal(err)
			}
			synctest.Wait()
			delay.Store(0) // Only the report is slow, so the leave overtakes it.
			if took, limit := leaves(t, p), min(dialTime, crashReportTimeout)+atOnce; took > limit {
				t.Errorf("it took %s to leave, want at most %s", took, limit)
			}
			w.within(10*time.Second, "the servers know how it ended", func() bool {
				return !slices.ContainsFunc(eds, func(server *Pool) bool {
					m, _ := find(server, p.id)
					return m.Liveness != fleet.Left || m.Crashes.IsFinal() != arrives
				})
			})
		})
	}
}

// oldVersionTransport is the transport of a member that cannot finish the leave of another one: it does not
// answer, as one of an earlier version.
type oldVersionTransport struct{ memberlist.Transport }

func TestAnUpstreamStaysWhereMembersOfOlderVersionsDoNotAnswer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newSimNetwork(t, 32)
		w.wrap = func(t memberlist.Transport) memberlist.Transport { return oldVersionTransport{t} }
		eds, old := w.served(1, 5, Options{})
		w.wrap = nil
		p := w.open(Options{Seeds: seedOf(eds...)})
		rest := slices.Concat(eds, old)
		w.within(10*time.Second, "it has joined", all(append(rest, p), fleet.Alive, 7))
		if took := leaves(t, p); took < propagationDelay+leaveLinger {
			t.Errorf("it has left after %s", took)
		}
		if !all(rest, fleet.Left, 1)() {
			t.Error("not all know that it has left")
		}
		w.never(rest, fleet.Dead, 10*time.Second)
	})
}

// Any process can make such a message up in a pool without keys.
func TestAMemberThatOthersSayLeavesStays(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newSimNetwork(t, 33)
		eds, ups := w.served(1, 4, Options{})
		victim := ups[0].Self()
		last := victim
		last.Endpoint.Health = fleet.Draining
		last.Revision++
		meta, err := fleet.Encode(last)
		if err != nil {
			t.Fatal(err)
		}
		eds[0].receive(message.Message{Kind: message.Leave, Member: eds[0].id, Sender: victim.ID, Body: append(make([]byte, nonceSize), meta...)}.Encode())
		time.Sleep(2 * propagationDelay)
		// A round to return, and one to take the message back; each takes up to half as long again.
		w.within(directUpdateTTL+4*rejoinInterval, "it serves again", func() bool {
			m, _ := find(eds[0], victim.ID)
			return m.Liveness == fleet.Alive && m.Endpoint.Health == fleet.Healthy
		})
	})
}

func TestOnlyAnUpstreamThatDrainsIsHelpedToLeave(t *testing.T) {
	up := upstreamMember()
	server := fleet.Member{ID: up.ID, Role: fleet.RoleEDS, Version: fleet.FormatVersion, Started: up.Started}
	draining := up
	draining.Endpoint.Health = fleet.Draining
	for name, c := range map[string]struct {
		from, says fleet.Member
		ok         bool
	}{
		"it drains":          {up, draining, true},
		"it does not":        {up, up, false},
		"an EDS server":      {server, server, false},
		"it was another one": {server, draining, false},
	} {
		meta, err := fleet.Encode(c.says)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := decodeFinalMeta(&c.from, meta); (err == nil) != c.ok {
			t.Errorf("%s: error is %v", name, err)
		}
	}
	if _, err := decodeFinalMeta(&up, []byte("x")); err == nil {
		t.Error("what cannot be read is believed")
	}
}
