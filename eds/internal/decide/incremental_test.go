package decide

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"reflect"
	"slices"
	"testing"
	"time"

	"github.com/google/uuid"
	"pgregory.net/rapid"

	"github.com/rollcall-fleet/rollcall/eds/internal/decide/admit"
	"github.com/rollcall-fleet/rollcall/eds/internal/override"
	"github.com/rollcall-fleet/rollcall/eds/internal/probe"
	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/database/databasetest"
)

// After each pass, the test computes the members, their admission, the Snapshot and the probe targets again from the
// whole input. Only what is history by design is carried over: the registry's guard and damping state, and which
// members were abandoned. A failure prints the seed, which -rapid.seed repeats.
func TestIncrementalSnapshotMatchesAFullRecomputation(t *testing.T) {
	rapid.Check(t, func(rt *rapid.T) {
		db := databasetest.New(t)
		defer db.Close()
		db.NoSync = true
		rapid.SyncTest(rt, func(rt *rapid.T) {
			f := newRandomFleet(t, rt, newStore(t, db))
			for range rapid.IntRange(10, 60).Draw(rt, "passes") {
				for range rapid.IntRange(0, 4).Draw(rt, "changes") {
					f.change(rt)
				}
				time.Sleep(rapid.SampledFrom([]time.Duration{0, time.Second, 20 * time.Second, 70 * time.Second}).Draw(rt, "wait"))
				f.decideAndCompare(t, rt)
			}
		})
	})
}

const randomFleetSize = 8

var randomServices = []string{"shop", "search"}

// randomFleet is the gossip pool, the store of registrations and the prober of a Loop.
type randomFleet struct {
	largePool
	pool, registered map[uuid.UUID]*fleet.Member
	proven           []*fleet.Member // The members whose gossip addresses count as proven.
	store            *override.Store
	loop             *Loop

	watched   []*probe.Target
	abandoned map[probe.Key]bool // The result of the last wholeTargets.
}

func newRandomFleet(t *testing.T, rt *rapid.T, store *override.Store) *randomFleet {
	f := &randomFleet{
		pool:       make(map[uuid.UUID]*fleet.Member),
		registered: make(map[uuid.UUID]*fleet.Member),
		store:      store,
	}
	f.evidence = make(map[probe.Key]probe.Evidence)
	for n := range byte(randomFleetSize - 1) { // The last member never proves its address.
		f.proven = append(f.proven, newRandomMember(rt, n+1, false))
	}
	f.loop = newLoop(t, Options{
		Self:          uuid.UUID{4, 1},
		Pool:          f,
		Prober:        f,
		Registrations: f,
		Overrides:     store,
		Registry:      registry.Options{Guard: registry.DefaultGuard, GuardHold: registry.DefaultGuardHold},
		Remembered:    []*fleet.Member{f.proven[1], f.proven[0]},
		ForgetAfter:   5 * time.Minute,
	}, f.proven)
	return f
}

// randomAddr returns one of a few addresses, so that members often compete for one.
func randomAddr(rt *rapid.T) netip.AddrPort {
	return netip.AddrPortFrom(netip.AddrFrom4([4]byte{127, 0, 0, 1}), rapid.Uint16Range(80, 83).Draw(rt, "port"))
}

func newRandomMember(rt *rapid.T, n byte, isRegistered bool) *fleet.Member {
	m := &fleet.Member{
		ID:       uuid.UUID{n},
		Role:     fleet.RoleUpstream,
		Service:  rapid.SampledFrom(randomServices).Draw(rt, "service"),
		Liveness: fleet.Alive,
		Started:  time.Now(),
		Since:    time.Now(),
		Endpoint: fleet.Endpoint{Addr: randomAddr(rt), Weight: 1, Health: fleet.Healthy},
		Probe:    fleet.Probe{Kind: fleet.ProbeTCP, OnBehalf: isRegistered || n%2 == 0},
	}
	if isRegistered {
		m.Registered.By = "127.0.0.1"
	} else {
		m.Gossip = netip.AddrPortFrom(m.Endpoint.Addr.Addr(), 7000+uint16(n))
	}
	return m
}

// sortedMembers never returns nil, because reflect.DeepEqual tells that from the Loop's empty list.
func sortedMembers(members map[uuid.UUID]*fleet.Member) []*fleet.Member {
	sorted := slices.AppendSeq([]*fleet.Member{}, maps.Values(members))
	fleet.SortMembers(sorted)
	return sorted
}

func (f *randomFleet) Members() []*fleet.Member { return sortedMembers(f.pool) }

func (f *randomFleet) MembersAndRevision() ([]*fleet.Member, uint64) {
	return sortedMembers(f.registered), 0
}

func (f *randomFleet) Watch(targets []*probe.Target) { f.watched = targets }

// SyncEvidence first drops the evidence about the endpoints that are no longer watched, as the prober does.
func (f *randomFleet) SyncEvidence(copied map[probe.Key]probe.Evidence) map[probe.Key]bool {
	maps.DeleteFunc(f.evidence, func(key probe.Key, _ probe.Evidence) bool {
		return !slices.ContainsFunc(f.watched, func(t *probe.Target) bool { return t.Key == key })
	})
	return syncByComparison(copied, f.evidence)
}

// change changes one member, one probe result or one manual list.
func (f *randomFleet) change(rt *rapid.T) {
	switch rapid.SampledFrom([]string{"gossip", "registration", "probe", "probe", "list"}).Draw(rt, "input") {
	case "gossip":
		changeMember(rt, f.pool, false)
	case "registration":
		changeMember(rt, f.registered, true)
	case "probe":
		if len(f.watched) == 0 {
			return
		}
		verdicts := []probe.Verdict{probe.Good, probe.Good, probe.Silent, probe.Dead, probe.Failing, probe.Replaced}
		f.evidence[rapid.SampledFrom(f.watched).Draw(rt, "target").Key] = probe.Evidence{
			Verdict: rapid.SampledFrom(verdicts).Draw(rt, "verdict"), Probed: true, Since: time.Now(),
		}
	case "list":
		f.changeList(rt)
	}
}

func changeMember(rt *rapid.T, members map[uuid.UUID]*fleet.Member, isRegistered bool) {
	n := rapid.ByteRange(1, randomFleetSize).Draw(rt, "member")
	id := uuid.UUID{n}
	if members[id] == nil {
		members[id] = newRandomMember(rt, n, isRegistered)
		return
	}
	m := *members[id]
	members[id] = &m
	events := []string{"lost", "lost", "back", "left", "forgotten", "draining", "moved", "renamed", "protocol", "role", "copied"}
	switch rapid.SampledFrom(events).Draw(rt, "event") {
	case "lost":
		m.Liveness, m.Since = fleet.Dead, time.Now()
	case "back":
		m.Liveness, m.Since = fleet.Alive, time.Now()
	case "left":
		m.Liveness, m.Since = fleet.Left, time.Now()
	case "forgotten":
		delete(members, id)
	case "draining":
		m.Endpoint.Health = fleet.Draining
	case "moved":
		m.Endpoint.Addr = randomAddr(rt)
	case "renamed":
		m.Service = rapid.SampledFrom(randomServices).Draw(rt, "service")
	case "protocol":
		m.Protocol = rapid.SampledFrom([]string{"", fleet.ProtocolH2, fleet.ProtocolHTTPS}).Draw(rt, "protocol")
	case "role": // Another EDS server changes this server's turn.
		if !isRegistered {
			m.Role = fleet.RoleEDS
		}
	}
}

// changeList gives a service a merged list of one address, or removes its list.
func (f *randomFleet) changeList(rt *rapid.T) {
	list := override.Override{
		Service: rapid.SampledFrom(randomServices).Draw(rt, "service"),
		Mode:    override.Merge,
		Endpoints: []override.Endpoint{{
			Addr: randomAddr(rt), Weight: 1, Health: fleet.Healthy,
			Probe: rapid.Bool().Draw(rt, "probed"),
		}},
	}
	var err error
	if rapid.Bool().Draw(rt, "removed") {
		_, _, err = f.store.Revoke(list.Key, "", "", nil)
	} else {
		replace := func(override.Override, bool) (override.Override, error) { return list, nil }
		_, _, err = f.store.Edit(override.Edit{Key: list.Key, Change: replace})
	}
	if err != nil && !errors.Is(err, override.ErrNotFound) {
		rt.Fatal(err)
	}
}

// decideAndCompare runs one pass of the Loop, and compares each stage's result with one from the whole input.
func (f *randomFleet) decideAndCompare(t *testing.T, rt *rapid.T) {
	whole := f.loop.fork() // A fork rebuilds the registry's index.
	f.loop.decide()
	now, overrides := f.loop.input.Now, f.loop.input.Overrides

	byID := make(map[uuid.UUID]*fleet.Member)
	for _, m := range slices.Concat(f.loop.remembered, f.Members(), sortedMembers(f.registered)) {
		byID[m.ID] = m
	}
	observed := admit.Observations{Snapshot: whole.before, Evidence: f.evidence}
	admitted := newLoop(t, Options{}, f.proven).Admission.Admit(now, sortedMembers(byID), overrides, observed)
	if !reflect.DeepEqual(f.loop.proposed, admitted.Proposed) {
		rt.Fatalf("wrong admitted members: %s", firstDifference(f.loop.proposed, admitted.Proposed))
	}

	whole.input = f.loop.input
	whole.input.Evidence = f.evidence
	whole.input.ChangedEvidence = nil
	whole.input.Members = admitted.Members
	want, _ := whole.registry.Decide(whole.input)
	if admitted.Refused[admit.Protocol] > 0 {
		observed.Snapshot = want
		whole.input.Members = admit.ResolveProtocols(admitted.Proposed, overrides, observed)
		want, _ = whole.registry.Decide(whole.input)
	}
	got := f.loop.Snapshot()
	if !got.Knowledge.HasSettled() || !whole.before.Knowledge.HasSettled() {
		want.Routes = got.Routes // Until then, a route's age starts again whenever the routes are resolved.
	}
	if !reflect.DeepEqual(got, want) {
		rt.Fatalf("wrong Snapshot: %s", firstDifference(got, want))
	}

	for _, m := range want.Members { // A member that is only rejected for its protocol is still probed.
		byID[m.ID] = m
	}
	for _, m := range admitted.Proposed {
		byID[m.ID] = m
	}
	targets := f.wholeTargets(now, sortedMembers(byID), overrides, want)
	if !slices.EqualFunc(f.watched, targets, func(a, b *probe.Target) bool { return *a == *b }) {
		rt.Fatalf("wrong targets: %s", firstDifference(f.watched, targets))
	}
}

// wholeTargets returns the probe targets for all members and services, and updates f.abandoned.
func (f *randomFleet) wholeTargets(
	now time.Time,
	members []*fleet.Member,
	overrides []override.Override,
	snap *registry.Snapshot,
) []*probe.Target {
	var ports []registry.PortCheck
	for _, service := range snap.Services {
		ports = append(ports, service.PortChecks...)
	}
	turn := turnOf(f.loop.Self, members)
	targets := withPortTargets(manualTargets(overrides, turn), ports)
	before := f.abandoned
	f.abandoned = make(map[probe.Key]bool)
	for _, m := range members {
		target := targetOf(m, turn)
		if target == nil {
			continue
		}
		hasLostAddress := m.Probe.OnBehalf && isDisplaced(m, members)
		isGone := before[target.Key] || hasLostAddress || shouldAbandon(now, m, f.evidence[target.Key])
		if m.Liveness == fleet.Dead && isGone {
			f.abandoned[target.Key] = true
		} else {
			targets = append(targets, target)
		}
	}
	return targets
}

// firstDifference shows where the JSON forms of two values begin to differ.
func firstDifference(got, want any) string {
	a, _ := json.Marshal(got)
	b, _ := json.Marshal(want)
	i := 0
	for i < min(len(a), len(b)) && a[i] == b[i] {
		i++
	}
	excerpt := func(text []byte) []byte { return text[max(i-300, 0):min(i+100, len(text))] }
	return fmt.Sprintf("got\n%s\nwant\n%s", excerpt(a), excerpt(b))
}
