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
)

// Two EDS servers, of which the first dies without a word as the drain begins. A count is
// of Envoys: served by each before, and by the second one after so long.
func TestDrainAccountsForTheEnvoysOfALostServer(t *testing.T) {
	for _, tt := range []struct {
		name          string
		first, second int
		liveness      fleet.Liveness
		came          []int // of the second server's receipts, a second apart
		want          time.Duration
		known         bool
	}{
		{name: "they came to the other one", first: 2, second: 1, liveness: fleet.Dead, came: []int{1, 3}, want: fastFailoverTime, known: true},
		{name: "they come late", first: 1, second: 1, liveness: fleet.Dead, came: []int{1, 1, 1, 1, 1, 1, 2}, want: 6 * time.Second, known: true},
		{name: "one never comes", first: 2, second: 1, liveness: fleet.Dead, came: []int{2}, want: slowFailoverTime},
		{name: "it had none", second: 1, liveness: fleet.Dead, came: []int{1}, want: fastFailoverTime, known: true},
		{name: "it said that it goes", first: 2, second: 1, liveness: fleet.Left, came: []int{1}, want: fastFailoverTime, known: true},
		{name: "none is lost", first: 2, second: 1, liveness: fleet.Alive, came: []int{1}, want: 0, known: true},
	} {
		t.Run(tt.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				l, a, b := newReceiptLedger(), uuid.New(), uuid.New()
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
					t.Errorf("it took %v, want %v", took, tt.want)
				}
				if (st.unaccounted == nil) != tt.known || (!tt.known && (!errors.Is(st.unaccounted, ErrNotDrained) || !strings.Contains(st.unaccounted.Error(), "1 of its Envoys"))) {
					t.Errorf("unknown is %v", st.unaccounted)
				}
			})
		})
	}
}

// One of two EDS servers crashes, and its only Envoy comes to the other one before gossip has noticed. A new
// process may be at its address by then. Later drains take as long as otherwise.
func TestDrainWaitsForEnvoysOnlySoonAfterAnEDSServerHasCrashed(t *testing.T) {
	for _, back := range []bool{false, true} {
		for _, after := range []time.Duration{1, 5, 9, 14, 22} {
			after *= time.Second
			t.Run(fmt.Sprintf("%v, back %t", after, back), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					l, crash := newReceiptLedger(), time.Now()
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
						t.Errorf("it took %v, and ends with %v", took, st.unaccounted)
					}
				})
			})
		}
	}
}

// gRPC programs stay with an EDS server that has died, unless its address has others, too.
func TestDrainDoesNotWaitForGRPCProgramsThatStayWithALostServer(t *testing.T) {
	for name, tt := range map[string]struct {
		came int // of the two programs, to the other server
		want string
	}{
		"they stay":      {want: "2 of its gRPC programs have not reached another and may still call this endpoint (it had caller at 10.0.0.7, caller at 10.0.0.8)"},
		"one of them":    {came: 1, want: "1 of its gRPC programs"},
		"they come over": {came: 2},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				l, a, b := newReceiptLedger(), uuid.New(), uuid.New()
				l.record(fleet.Receipt{Server: a, State: fleet.ReceiptServing, Revision: 1, Clients: 3, Programs: 2, Behind: "caller at 10.0.0.7, caller at 10.0.0.8"})
				l.record(fleet.Receipt{Server: b, State: fleet.ReceiptServing, Revision: 1})
				began := time.Now()
				l.record(fleet.Receipt{Server: b, State: fleet.ReceiptGone, Revision: 2, Clients: 1 + tt.came, Programs: tt.came}) // with its Envoy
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
					t.Errorf("it took %v, want %v", took, fastFailoverTime)
				}
				if (st.unaccounted == nil) != (tt.want == "") || (st.unaccounted != nil && !strings.Contains(st.unaccounted.Error(), tt.want)) {
					t.Errorf("it ends with %v, want %q", st.unaccounted, tt.want)
				}
			})
		})
	}
}

// All clients were at the first of two EDS servers. They are at the other one before gossip has noticed.
func TestDrainCountsClientsOnceThatMoveToAServerWithoutAny(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, a, b := newReceiptLedger(), uuid.New(), uuid.New()
		two := fleet.Receipt{Server: a, State: fleet.ReceiptServing, Revision: 1, Clients: 2, Programs: 1, Behind: "caller at 10.0.0.7"}
		l.record(two)
		time.Sleep(time.Minute)
		two.Server = b
		l.record(two)
		time.Sleep(2 * time.Second)
		began := time.Now()
		members := []*fleet.Member{
			{ID: a, Role: fleet.RoleEDS, Liveness: fleet.Dead, Since: began},
			{ID: b, Role: fleet.RoleEDS, Liveness: fleet.Alive},
		}
		time.Sleep(fastFailoverTime)
		two.State, two.Revision = fleet.ReceiptGone, 2
		l.record(two)
		if st := l.progress(members, 2, began); len(st.waitingFor) > 0 || st.unaccounted != nil {
			t.Errorf("waits for %q, %v: want none, both have let go", st.waitingFor, st.unaccounted)
		}
	})
}

func TestServersThatWereLostLongAgoAreForgotten(t *testing.T) {
	now := time.Now()
	s := classifyServers([]*fleet.Member{{ID: uuid.New(), Role: fleet.RoleEDS, Liveness: fleet.Dead, Since: now.Add(-slowFailoverTime)}}, now)
	if len(s.lost) != 0 || s.fastFailoverBy.After(now) {
		t.Errorf("%+v", s)
	}
}

// An EDS server is killed and started again at its address, once and again, and its only
// Envoy follows it. Then the upstream drains.
func TestDrainCountsAnEnvoyOnceThatFollowsARestartedServer(t *testing.T) {
	for _, tt := range []struct {
		name     string
		address  string        // of the new server
		noticed  time.Duration // from the new server's first receipt until gossip notices the death
		restarts int
	}{
		{name: "gossip notices late", address: "127.0.0.1:7946", noticed: 3 * time.Second, restarts: 1},
		{name: "twice", address: "127.0.0.1:7946", noticed: 3 * time.Second, restarts: 2},
		{name: "at another address", address: "127.0.0.2:7946", noticed: -time.Second, restarts: 1},
		{name: "at another address, twice", address: "127.0.0.2:7946", noticed: -time.Second, restarts: 2},
	} {
		t.Run(tt.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				l := newReceiptLedger()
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
				time.Sleep(fastFailoverTime + 3*time.Second) // until its Envoys are waited for no longer
				began := time.Now()
				l.record(fleet.Receipt{Server: last.ID, State: fleet.ReceiptGone, Revision: 2, Clients: 1})
				if st := l.progress(members, 2, began); len(st.waitingFor) > 0 || st.unaccounted != nil {
					t.Errorf("waits for %q, %v: want none, the Envoy has let go", st.waitingFor, st.unaccounted)
				}
			})
		})
	}
}

// A weight that changes after the death of another server has this one count again, with
// the Envoys that came from there.
func TestDrainGoesByTheCountBeforeTheDeath(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, a, b := newReceiptLedger(), uuid.New(), uuid.New()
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
			t.Errorf("waits for %q, %v: want none", st.waitingFor, st.unaccounted)
		}
		l.record(fleet.Receipt{Server: b, State: fleet.ReceiptGone, Revision: 3, Clients: 2})
		if st := l.progress(members, 3, began); st.unaccounted == nil {
			t.Error("an Envoy that never came is not missed")
		}
	})
}

func TestReceiptsOfInventedServersAreBounded(t *testing.T) {
	l, server := newReceiptLedger(), uuid.New()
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
		t.Errorf("%d and %d are kept, the member's is %+v", a, b, l.receipts[server])
	}
}
