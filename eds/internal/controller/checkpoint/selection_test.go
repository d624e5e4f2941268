package checkpoint

import (
	"log/slog"
	"maps"
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/google/uuid"
	"pgregory.net/rapid"

	"github.com/rollcall-fleet/rollcall/eds/internal/probe"
	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/database/databasetest"
)

// The fleet has up to 12 endpoints, so most of the limits are reached. Writes fail and the server restarts at random. A
// failure prints the seed, which -rapid.seed repeats.
func TestCheckpointEqualsOneFromTheWholeSnapshot(t *testing.T) {
	db := &fullDisk{DB: databasetest.New(t)}
	db.NoSync = true
	rapid.Check(t, func(t *rapid.T) {
		limit := rapid.IntRange(1, 13).Draw(t, "limit")
		states := loadStates(t, db, limit) // The disk still has the states of the previous sequence.
		members := NewMembers(db, uuid.Nil, func(string) {}, slog.New(slog.DiscardHandler))
		f := newRandomFleet()
		for range rapid.IntRange(5, 40).Draw(t, "saves") {
			for range rapid.IntRange(0, 4).Draw(t, "changes") {
				f.change(t)
			}
			snap := f.decide()
			unused := NewMembers(db, uuid.Nil, func(string) {}, slog.New(slog.DiscardHandler))
			if got, want := members.membersToSave(snap), unused.membersToSave(snap); !slices.Equal(got, want) {
				t.Fatalf("the members to save are %v, want %v", got, want)
			}
			db.writes = 0
			switch rapid.SampledFrom([]string{"nothing", "nothing", "nothing", "full disk", "restart"}).Draw(t, "trouble") {
			case "full disk":
				db.writes = 1
			case "restart":
				states = loadStates(t, db, limit)
			}
			if !states.save(snap) {
				continue
			}
			got, want := loadStates(t, db, limit).stored, wholeStates(snap, limit)
			if !maps.EqualFunc(got, want, storedState.equal) {
				t.Fatalf("the disk has\n%v\nwant\n%v", got, want)
			}
		}
	})
}

func loadStates(t *rapid.T, db *fullDisk, limit int) *States {
	s := NewStates(db, func(string) {}, slog.New(slog.DiscardHandler))
	s.selection.limit = limit
	if _, _, err := s.Load(); err != nil {
		t.Fatal(err)
	}
	return s
}

// wholeStates returns the states that belong on disk, by reading all of snap.
func wholeStates(snap *registry.Snapshot, limit int) map[uuid.UUID]storedState {
	all := make(map[uuid.UUID]storedState)
	add := func(ep *registry.Endpoint, saveMember bool) {
		if ep.ID == uuid.Nil || len(all) >= limit {
			return
		}
		state := storedState{State: ep.State, Since: ep.Since, Served: ep.Served}
		if m, known := snap.Member(ep.ID); saveMember && known && m.Liveness != fleet.Alive {
			state.Member = m
		}
		all[ep.ID] = state
	}
	for _, svc := range snap.Services {
		for _, ep := range svc.Endpoints {
			add(ep, svc.Last != nil)
		}
		if svc.Last != nil {
			add(svc.Last, true)
		}
	}
	for _, svc := range snap.Services {
		for _, ep := range svc.Departed {
			if ep.IsDown() {
				add(ep, true)
			}
		}
	}
	return all
}

// randomFleet feeds a real registry, so that its Snapshots share unchanged services as they do in a server.
type randomFleet struct {
	registry *registry.Registry
	members  map[uuid.UUID]*fleet.Member
	evidence map[probe.Key]probe.Evidence
	now      time.Time
}

func newRandomFleet() *randomFleet {
	return &randomFleet{
		registry: registry.New(registry.Options{}),
		members:  make(map[uuid.UUID]*fleet.Member),
		evidence: make(map[probe.Key]probe.Evidence),
		now:      time.Date(2026, 1, 2, 3, 0, 0, 0, time.UTC),
	}
}

// change removes one member, or gives it a random service, liveness and probe result.
func (f *randomFleet) change(t *rapid.T) {
	n := rapid.ByteRange(1, 12).Draw(t, "member")
	ip := netip.AddrFrom4([4]byte{10, 0, 0, n})
	m := &fleet.Member{
		ID:       uuid.UUID{n},
		Role:     fleet.RoleUpstream,
		Service:  rapid.SampledFrom([]string{"a", "b", "c", "d"}).Draw(t, "service"),
		Liveness: rapid.SampledFrom([]fleet.Liveness{fleet.Alive, fleet.Alive, fleet.Dead, fleet.Left}).Draw(t, "liveness"),
		Since:    f.now,
		Gossip:   netip.AddrPortFrom(ip, 7946),
		Endpoint: fleet.Endpoint{Addr: netip.AddrPortFrom(ip, 80), Weight: 1, Health: fleet.Healthy},
		Probe:    fleet.Probe{Kind: fleet.ProbeTCP},
	}
	if rapid.IntRange(0, 5).Draw(t, "forgotten") == 5 {
		delete(f.members, m.ID)
		return
	}
	f.members[m.ID] = m
	verdict := rapid.SampledFrom([]probe.Verdict{probe.Good, probe.Dead}).Draw(t, "verdict")
	f.evidence[probe.KeyOf(m)] = probe.Evidence{Verdict: verdict, Probed: true, Since: f.now}
}

func (f *randomFleet) decide() *registry.Snapshot {
	f.now = f.now.Add(10 * time.Second)
	members := slices.SortedFunc(maps.Values(f.members), fleet.CompareIDs)
	snap, _ := f.registry.Decide(registry.Input{Now: f.now, Settled: true, Members: members, Evidence: f.evidence})
	return snap
}
