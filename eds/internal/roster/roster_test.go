package roster_test

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/uuid"

	"github.com/rollcall-fleet/rollcall/eds/internal/roster"
	"github.com/rollcall-fleet/rollcall/fleet"
)

// world is everything around the roster of the server with ID 1 at 10.0.0.1.
type world struct {
	*roster.Roster
	members          []*fleet.Member
	revoked, left    netip.Addr
	dismissedThrough time.Time
	disk             map[string]roster.Record
	writes           int
	isJoined         bool // Whether the servers' machines have joined by invitation.
}

func address(host byte) netip.AddrPort {
	return netip.AddrPortFrom(netip.AddrFrom4([4]byte{10, 0, 0, host}), 7946)
}

// restart starts this server with its disk and an empty gossip pool.
func (w *world) restart() {
	w.members = nil
	w.Roster = roster.New(roster.Options{
		Self:      uuid.UUID{1},
		Members:   func() []*fleet.Member { return w.members },
		IsRevoked: func(addr netip.Addr) bool { return addr == w.revoked },
		HasLeft:   func(addr netip.Addr) bool { return addr == w.left },
		IsDismissed: func(server netip.AddrPort, lastContact time.Time) bool {
			return server == address(2) && !lastContact.After(w.dismissedThrough)
		},
		JoinedAs:        func(addr netip.Addr) (string, bool) { return "web", w.isJoined && addr != w.revoked && addr != w.left },
		IsStopDismissed: func(_ netip.AddrPort, stoppedAt time.Time) bool { return !stoppedAt.After(w.dismissedThrough) },
		MachineTag:      "machine",
		Saved:           w.disk,
		Save: func(records map[string]roster.Record) {
			w.disk = records
			w.writes++
		},
	})
	w.start(1, 1)
}

// start adds a server to the gossip pool.
func (w *world) start(id, host byte) {
	time.Sleep(time.Second)
	w.members = append(slices.Clone(w.members), &fleet.Member{
		ID: uuid.UUID{id}, Role: fleet.RoleEDS, Gossip: address(host), Liveness: fleet.Alive,
		Started: time.Now(), Since: time.Now(),
	})
	w.Servers()
}

func (w *world) change(id byte, edit func(*fleet.Member)) {
	time.Sleep(time.Second)
	w.members = slices.Clone(w.members)
	i := slices.IndexFunc(w.members, func(m *fleet.Member) bool { return m.ID[0] == id })
	w.members[i] = new(*w.members[i])
	w.members[i].Since = time.Now()
	edit(w.members[i])
	w.Servers()
}

func (w *world) kill(id byte) { w.change(id, func(m *fleet.Member) { m.Liveness = fleet.Dead }) }

func (w *world) stop(id byte) { w.change(id, func(m *fleet.Member) { m.Liveness = fleet.Left }) }

func (w *world) dismiss() { w.dismissedThrough = time.Now() }

func (w *world) String() string {
	var words []string
	for _, s := range w.Servers() {
		word := fmt.Sprint(s.ID[0], " ", s.State)
		if s.Absent {
			word += " and absent"
		}
		words = append(words, word)
	}
	return strings.Join(words, ", ")
}

// inWorld runs a test in which the server with ID 2 is active at 10.0.0.2.
func inWorld(t *testing.T, test func(t *testing.T, w *world)) {
	synctest.Test(t, func(t *testing.T) {
		w := new(world)
		w.restart()
		w.start(2, 2)
		test(t, w)
	})
}

func TestEachServerHasOneStateBeforeAndAfterARestart(t *testing.T) {
	for name, tt := range map[string]struct {
		events              func(w *world)
		want, wantRestarted string
	}{
		"it is running": {func(*world) {}, "2 active", "2 lost and absent"},
		"it crashes":    {func(w *world) { w.kill(2) }, "2 lost", "2 lost and absent"},
		"gossip forgets it": {func(w *world) {
			w.kill(2)
			w.members = w.members[:1]
		}, "2 lost and absent", "2 lost and absent"},
		"it announces a shutdown": {func(w *world) {
			w.change(2, func(m *fleet.Member) { m.Endpoint.Health = fleet.Draining })
		}, "2 leaving", ""},
		"it shuts down":                 {func(w *world) { w.stop(2) }, "2 left", ""},
		"its machine is revoked":        {func(w *world) { w.revoked = address(2).Addr() }, "2 revoked", ""},
		"its machine leaves as it runs": {func(w *world) { w.left = address(2).Addr() }, "2 active", ""},
		"it crashes and its machine leaves": {func(w *world) {
			w.kill(2)
			w.left = address(2).Addr()
		}, "2 left", ""},
		"it crashes and is dismissed": {func(w *world) {
			w.kill(2)
			w.dismiss()
		}, "2 dismissed", ""},
		"only gossip reaches it, and it is dismissed": {func(w *world) {
			w.RecordQuery(uuid.UUID{2}, false)
			w.dismiss()
		}, "2 dismissed", ""},
		"it returns after a dismissal and crashes again": {func(w *world) {
			w.kill(2)
			w.dismiss()
			w.change(2, func(m *fleet.Member) { m.Liveness = fleet.Alive })
			w.RecordQuery(uuid.UUID{2}, true)
			w.kill(2)
		}, "2 lost", "2 lost and absent"},
		"it restarts before gossip notices": {func(w *world) { w.start(3, 2) }, "2 replaced, 3 active", "3 lost and absent"},
		"it restarts with its clock set back": {func(w *world) {
			w.kill(2)
			w.start(3, 2)
			w.change(3, func(m *fleet.Member) { m.Started = m.Started.Add(-time.Hour) })
		}, "2 replaced, 3 active", "3 lost and absent"},
		"its successor shuts down": {func(w *world) {
			w.kill(2)
			w.start(3, 2)
			w.stop(3)
		}, "2 replaced, 3 left", ""},
		"gossip lists this server's predecessor": {func(w *world) { w.start(3, 1) }, "2 active, 3 replaced", "2 lost and absent"},
		"gossip lists a server that was never seen running": {func(w *world) {
			w.members = append(slices.Clone(w.members),
				&fleet.Member{ID: uuid.UUID{3}, Role: fleet.RoleEDS, Gossip: address(3), Liveness: fleet.Dead})
		}, "2 active, 3 lost", "2 lost and absent"},
		"gossip lists an upstream and a rejected server": {func(w *world) {
			w.members = append(slices.Clone(w.members),
				&fleet.Member{ID: uuid.UUID{3}, Role: fleet.RoleUpstream, Liveness: fleet.Alive},
				&fleet.Member{ID: uuid.UUID{4}, Role: fleet.RoleEDS, Liveness: fleet.Alive, Quarantine: "unsigned"})
		}, "2 active", "2 lost and absent"},
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, func(t *testing.T, w *world) {
				tt.events(w)
				if got := w.String(); got != tt.want {
					t.Errorf("got %q, want %q", got, tt.want)
				}
				w.restart()
				if got := w.String(); got != tt.wantRestarted {
					t.Errorf("after a restart: got %q, want %q", got, tt.wantRestarted)
				}
			})
		})
	}
}

func TestAbsentServerIsLostUntilItIsAccountedFor(t *testing.T) {
	for name, tt := range map[string]struct {
		event func(w *world)
		want  string
	}{
		"a year passes":               {func(*world) { time.Sleep(365 * 24 * time.Hour) }, "2 lost and absent, 3 active"},
		"another server restarts":     {func(w *world) { w.start(4, 3) }, "2 lost and absent, 3 replaced, 4 active"},
		"it returns":                  {func(w *world) { w.start(2, 2) }, "2 active, 3 active"},
		"it restarts":                 {func(w *world) { w.start(4, 2) }, "3 active, 4 active"},
		"a new server takes its role": {func(w *world) { w.start(4, 4) }, "3 active, 4 active"},
		"it is dismissed":             {(*world).dismiss, "3 active"},
		"its machine is revoked":      {func(w *world) { w.revoked = address(2).Addr() }, "3 active"},
		"its machine leaves":          {func(w *world) { w.left = address(2).Addr() }, "3 active"},
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, func(t *testing.T, w *world) {
				w.start(3, 3)
				w.kill(2)
				w.restart()
				w.start(3, 3)
				if list := w.Servers(); len(list.Expected()) != 1 || len(list.Running()) != 1 || len(list.Active()) != 1 {
					t.Errorf("the absent server would be queried or waited for: %s", w)
				}
				tt.event(w)
				if got := w.String(); got != tt.want {
					t.Errorf("got %q, want %q", got, tt.want)
				}
			})
		})
	}
}

func TestContactIsSavedRarelyButExactlyWhenAnOutageBegins(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		for range 3599 {
			time.Sleep(time.Second)
			w.RecordQuery(uuid.UUID{2}, true)
			w.Servers()
		}
		lastContact := time.Now()
		if w.writes > 10 {
			t.Errorf("a quiet hour took %d writes", w.writes)
		}
		w.kill(2)
		w.restart()
		if got := w.Servers()[0].LastContact; !got.Equal(lastContact) {
			t.Errorf("the last contact was at %v, want %v", got, lastContact)
		}
	})
}

func TestRevokedServerIsOnlyToldOfItsRevocation(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		time.Sleep(time.Hour)
		w.revoked = address(2).Addr()
		list := w.Servers()
		if len(list.Expected())+len(list.Running())+len(list.Active()) != 0 || len(list.RunningOrRevoked()) != 1 {
			t.Errorf("the servers are %s", w)
		}
		if !list[0].StoppedAt.Equal(time.Now()) {
			t.Errorf("its clients are said to have been moving since %v", list[0].StoppedAt)
		}
	})
}

func TestClientsOfACrashedServerReconnectFromTheStartOfItsSuccessor(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.kill(2)
		time.Sleep(10 * time.Second)
		w.start(3, 2)
		if got := w.Servers()[0].StoppedAt; !got.Equal(time.Now()) {
			t.Errorf("they are said to have been reconnecting for %v", time.Since(got))
		}
	})
}

func TestSavedServersAreLimited(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		for id := byte(3); id < 120; id++ {
			w.start(id, id)
		}
		if len(w.disk) != 100 {
			t.Errorf("%d servers are saved", len(w.disk))
		}
	})
}
