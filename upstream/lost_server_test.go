package upstream

import (
	"errors"
	"fmt"
	"net/netip"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/uuid"

	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/gossip"
)

// The first of two EDS servers is lost as the drain begins. The fields first and second are the numbers of Envoys that
// each server had before that.
func TestDrainAccountsForTheEnvoysOfALostServer(t *testing.T) {
	for _, tt := range []struct {
		name          string
		first, second int
		liveness      fleet.Liveness
		came          []int // The numbers of Envoys in the second server's receipts, one second apart.
		want          time.Duration
		known         bool
	}{
		{name: "the Envoys fail over", first: 2, second: 1, liveness: fleet.Dead, came: []int{1, 3}, want: fastFailoverTime, known: true},
		{name: "an Envoy fails over late", first: 1, second: 1, liveness: fleet.Dead, came: []int{1, 1, 1, 1, 1, 1, 2}, want: 6 * time.Second, known: true},
		{name: "an Envoy never fails over", first: 2, second: 1, liveness: fleet.Dead, came: []int{2}, want: slowFailoverTime},
		{name: "the lost server had no Envoys", second: 1, liveness: fleet.Dead, came: []int{1}, want: fastFailoverTime, known: true},
		{name: "the server left gracefully", first: 2, second: 1, liveness: fleet.Left, came: []int{1}, want: fastFailoverTime, known: true},
		{name: "no server is lost", first: 2, second: 1, liveness: fleet.Alive, came: []int{1}, want: 0, known: true},
	} {
		t.Run(tt.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				l, a, b := newReceiptLedger(gossip.LAN), uuid.New(), uuid.New()
				note := func(server uuid.UUID, state fleet.ReceiptState, revision uint64, clients int) {
					l.record(fleet.Receipt{Server: server, State: state, Revision: revision, Clients: clients})
				}
				note(a, fleet.ReceiptServing, 1, tt.first)
				note(b, fleet.ReceiptServing, 1, tt.second)
				members := []*fleet.Member{
					{ID: a, Role: fleet.RoleEDS, Liveness: tt.liveness, Since: time.Now()},
					{ID: b, Role: fleet.RoleEDS, Liveness: fleet.Alive, Since: time.Now()},
				}
				if tt.liveness == fleet.Alive {
					note(a, fleet.ReceiptGone, 2, tt.first)
				}
				began := time.Now()
				var st drainProgress
				for i := 0; ; i++ {
					if i < len(tt.came) {
						note(b, fleet.ReceiptGone, 2, tt.came[i])
					}
					if st = l.progress(members, 2, began); len(st.waitingFor) == 0 {
						break
					}
					time.Sleep(time.Second)
				}
				if took := time.Since(began); took != tt.want {
					t.Errorf("the drain took %v, want %v", took, tt.want)
				}
				if (st.unaccounted == nil) != tt.known || (!tt.known && (!errors.Is(st.unaccounted, ErrNotDrained) || !strings.Contains(st.unaccounted.Error(), "1 of its Envoys"))) {
					t.Errorf("unexpected result for unaccounted clients: %v", st.unaccounted)
				}
			})
		})
	}
}

// One of two EDS servers crashes, and its only Envoy fails over before gossip detects the crash. A new server may
// already be at the same address. Drains that begin after the failover time must not be delayed.
func TestDrainWaitsForEnvoysOnlySoonAfterAnEDSServerHasCrashed(t *testing.T) {
	for _, back := range []bool{false, true} {
		for _, after := range []time.Duration{1, 5, 9, 14, 22} {
			after *= time.Second
			t.Run(fmt.Sprintf("%v, restarted %t", after, back), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					l, crash := newReceiptLedger(gossip.LAN), time.Now()
					crashed := &fleet.Member{ID: uuid.New(), Role: fleet.RoleEDS, Liveness: fleet.Dead, Since: crash, Gossip: netip.MustParseAddrPort("10.0.0.1:7946")}
					members := []*fleet.Member{crashed, {ID: uuid.New(), Role: fleet.RoleEDS, Liveness: fleet.Alive, Gossip: netip.MustParseAddrPort("10.0.0.2:7946")}}
					if back {
						members = append(members, &fleet.Member{ID: uuid.New(), Role: fleet.RoleEDS, Liveness: fleet.Alive, Gossip: crashed.Gossip})
					}
					l.record(fleet.Receipt{Server: crashed.ID, State: fleet.ReceiptServing, Revision: 1, Clients: 1})
					time.Sleep(500 * time.Millisecond)
					l.record(fleet.Receipt{Server: members[1].ID, State: fleet.ReceiptServing, Revision: 1, Clients: 1})
					time.Sleep(time.Until(crash.Add(after)))
					began := time.Now()
					for i, m := range members[1:] {
						l.record(fleet.Receipt{Server: m.ID, State: fleet.ReceiptGone, Revision: 2, Clients: 1 - i})
					}
					st := l.progress(members, 2, began)
					for ; len(st.waitingFor) > 0; st = l.progress(members, 2, began) {
						time.Sleep(drainPollInterval)
					}
					if took := time.Since(began); took != max(0, fastFailoverTime-after) || st.unaccounted != nil {
						t.Errorf("the drain took %v with the error %v, want the rest of the failover time and no error", took, st.unaccounted)
					}
				})
			})
		}
	}
}

// A gRPC application fails over only if the address of its EDS server also leads to other servers.
func TestDrainDoesNotWaitForGRPCClientsThatDoNotFailOver(t *testing.T) {
	for name, tt := range map[string]struct {
		came int // How many of the two applications fail over.
		want string
	}{
		"neither fails over": {want: "2 of its gRPC programs have not reached another and may still call this endpoint (it had caller at 10.0.0.7, caller at 10.0.0.8)"},
		"one fails over":     {came: 1, want: "1 of its gRPC programs"},
		"both fail over":     {came: 2},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				l, a, b := newReceiptLedger(gossip.LAN), uuid.New(), uuid.New()
				l.record(fleet.Receipt{Server: a, State: fleet.ReceiptServing, Revision: 1, Clients: 3, Programs: 2, Behind: "caller at 10.0.0.7, caller at 10.0.0.8"})
				l.record(fleet.Receipt{Server: b, State: fleet.ReceiptServing, Revision: 1})
				began := time.Now()
				// The lost server's Envoy always fails over.
				l.record(fleet.Receipt{Server: b, State: fleet.ReceiptGone, Revision: 2, Clients: 1 + tt.came, Programs: tt.came})
				members := []*fleet.Member{
					{ID: a, Role: fleet.RoleEDS, Liveness: fleet.Dead, Since: began},
					{ID: b, Role: fleet.RoleEDS, Liveness: fleet.Alive, Since: began},
				}
				st := l.progress(members, 2, began)
				for len(st.waitingFor) > 0 {
					time.Sleep(drainPollInterval)
					st = l.progress(members, 2, began)
				}
				if took := time.Since(began); took != fastFailoverTime {
					t.Errorf("the drain took %v, want %v", took, fastFailoverTime)
				}
				if (st.unaccounted == nil) != (tt.want == "") || (st.unaccounted != nil && !strings.Contains(st.unaccounted.Error(), tt.want)) {
					t.Errorf("the drain's error is %v, want %q", st.unaccounted, tt.want)
				}
			})
		})
	}
}

// All clients were connected to the first of two EDS servers, and fail over before gossip detects its crash.
func TestDrainDoesNotDoubleCountClientsThatMoveToAnIdleServer(t *testing.T) {
	for profile, detectedAfter := range map[gossip.Profile]time.Duration{gossip.LAN: 2 * time.Second, gossip.WAN: 25 * time.Second} {
		synctest.Test(t, func(t *testing.T) {
			l, a, b := newReceiptLedger(profile), uuid.New(), uuid.New()
			two := fleet.Receipt{Server: a, State: fleet.ReceiptServing, Revision: 1, Clients: 2, Programs: 1, Behind: "caller at 10.0.0.7"}
			l.record(two)
			time.Sleep(time.Minute)
			two.Server = b
			l.record(two)
			time.Sleep(detectedAfter)
			began := time.Now()
			members := []*fleet.Member{
				{ID: a, Role: fleet.RoleEDS, Liveness: fleet.Dead, Since: began, Gossip: netip.MustParseAddrPort("10.0.0.1:7946")},
				{ID: b, Role: fleet.RoleEDS, Liveness: fleet.Alive, Gossip: netip.MustParseAddrPort("10.0.0.2:7946")},
			}
			time.Sleep(fastFailoverTime)
			two.State, two.Revision = fleet.ReceiptGone, 2
			l.record(two)
			if st := l.progress(members, 2, began); len(st.waitingFor) > 0 || st.unaccounted != nil {
				t.Errorf("with %s, the drain waits for %q with the error %v, although both clients have acknowledged it", profile, st.waitingFor, st.unaccounted)
			}
		})
	}
}

func TestServersThatWereLostLongAgoAreForgotten(t *testing.T) {
	now := time.Now()
	s := classifyServers([]*fleet.Member{{ID: uuid.New(), Role: fleet.RoleEDS, Liveness: fleet.Dead, Since: now.Add(-slowFailoverTime)}}, now)
	if len(s.lost) != 0 || s.fastFailoverBy.After(now) {
		t.Errorf("the server still delays drains: %+v", s)
	}
}

// An EDS server is killed and restarted once or twice, and its only Envoy reconnects each time. Then the upstream
// drains.
func TestDrainDoesNotDoubleCountTheEnvoyOfARestartedServer(t *testing.T) {
	for _, tt := range []struct {
		name     string
		address  string        // The new server's address.
		noticed  time.Duration // Time from the new server's first receipt until gossip detects the crash.
		restarts int
	}{
		{name: "gossip notices late", address: "127.0.0.1:7946", noticed: 3 * time.Second, restarts: 1},
		{name: "twice", address: "127.0.0.1:7946", noticed: 3 * time.Second, restarts: 2},
		{name: "at another address", address: "127.0.0.2:7946", noticed: -time.Second, restarts: 1},
		{name: "at another address, twice", address: "127.0.0.2:7946", noticed: -time.Second, restarts: 2},
	} {
		t.Run(tt.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				l := newReceiptLedger(gossip.LAN)
				last := &fleet.Member{ID: uuid.New(), Role: fleet.RoleEDS, Gossip: netip.MustParseAddrPort("127.0.0.1:7946"), Liveness: fleet.Alive}
				members := []*fleet.Member{last}
				l.record(fleet.Receipt{Server: last.ID, State: fleet.ReceiptServing, Revision: 1, Clients: 1})
				for range tt.restarts {
					time.Sleep(2 * time.Second)
					last.Liveness, last.Since = fleet.Dead, time.Now().Add(tt.noticed)
					last = &fleet.Member{ID: uuid.New(), Role: fleet.RoleEDS, Gossip: netip.MustParseAddrPort(tt.address), Liveness: fleet.Alive}
					members = append(members, last)
					l.record(fleet.Receipt{Server: last.ID, State: fleet.ReceiptServing, Revision: 1, Clients: 1})
				}
				time.Sleep(fastFailoverTime + 3*time.Second) // Let the failover time of the lost server pass.
				began := time.Now()
				l.record(fleet.Receipt{Server: last.ID, State: fleet.ReceiptGone, Revision: 2, Clients: 1})
				if st := l.progress(members, 2, began); len(st.waitingFor) > 0 || st.unaccounted != nil {
					t.Errorf("the drain waits for %q with the error %v, although the Envoy has acknowledged it", st.waitingFor, st.unaccounted)
				}
			})
		})
	}
}

// If the weight changes after one server has died, the surviving server sends a new receipt. Its count already includes
// the Envoys that have failed over.
func TestDrainUsesTheClientCountsFromBeforeAServerDied(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, a, b := newReceiptLedger(gossip.LAN), uuid.New(), uuid.New()
		l.record(fleet.Receipt{Server: a, State: fleet.ReceiptServing, Revision: 1, Clients: 2})
		l.record(fleet.Receipt{Server: b, State: fleet.ReceiptServing, Revision: 1, Clients: 1})
		members := []*fleet.Member{
			{ID: a, Role: fleet.RoleEDS, Liveness: fleet.Dead, Since: time.Now().Add(time.Second)},
			{ID: b, Role: fleet.RoleEDS, Liveness: fleet.Alive},
		}
		time.Sleep(2 * fastFailoverTime)
		l.record(fleet.Receipt{Server: b, State: fleet.ReceiptServing, Revision: 2, Clients: 3})
		began := time.Now()
		l.record(fleet.Receipt{Server: b, State: fleet.ReceiptGone, Revision: 3, Clients: 3})
		if st := l.progress(members, 3, began); len(st.waitingFor) > 0 || st.unaccounted != nil {
			t.Errorf("the drain waits for %q with the error %v, want neither", st.waitingFor, st.unaccounted)
		}
		l.record(fleet.Receipt{Server: b, State: fleet.ReceiptGone, Revision: 3, Clients: 2})
		if st := l.progress(members, 3, began); st.unaccounted == nil {
			t.Error("an Envoy that never failed over was not reported")
		}
	})
}

func TestReceiptsFromUnknownServersAreLimited(t *testing.T) {
	l, server := newReceiptLedger(gossip.LAN), uuid.New()
	members := []*fleet.Member{{ID: server, Role: fleet.RoleEDS, Liveness: fleet.Alive}}
	for i := range 10_000 {
		r := fleet.Receipt{Server: uuid.New(), State: fleet.ReceiptServing, Revision: 1}
		if i == 0 {
			r.Server = server
		}
		l.trim(members)
		l.record(r)
	}
	if a, b := len(l.receipts), len(l.samples); a > maxReceipts || b > maxReceipts || l.receipts[server].Revision != 1 {
		t.Errorf("%d receipts and %d samples are kept, and the real server's receipt is %+v", a, b, l.receipts[server])
	}
}
