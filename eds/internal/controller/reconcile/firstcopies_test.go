package reconcile

import (
	"context"
	"log/slog"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/uuid"

	"github.com/rollcall-fleet/rollcall/eds/internal/override"
	"github.com/rollcall-fleet/rollcall/eds/internal/override/rename"
	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/calls"
	"github.com/rollcall-fleet/rollcall/internal/database"
	"github.com/rollcall-fleet/rollcall/internal/database/databasetest"
)

// copiesRig is a FirstCopies with a real store and a real registry.
type copiesRig struct {
	*testing.T
	db         database.Transactor
	store      *override.Store
	registry   *registry.Registry
	controller *FirstCopies
	now        time.Time
	clockLead  time.Duration // How far the store's clock is ahead. Writes within one millisecond would have the same time.

	members     []*fleet.Member
	forwarded   []string
	isCutOff    bool
	ownFreeze   override.PinFreeze
	isDismissed bool
}

func newCopiesRig(t *testing.T) *copiesRig {
	r := &copiesRig{T: t, db: databasetest.New(t), now: time.Now()}
	r.restart()
	return r
}

func (r *copiesRig) check(err error) {
	r.Helper()
	if err != nil {
		r.Fatal(err)
	}
}

func (r *copiesRig) restart() {
	var err error
	r.store, err = override.NewStore(r.db, override.Options{Now: func() time.Time { return time.Now().Add(r.clockLead) }})
	r.check(err)
	r.registry = registry.New(registry.Options{})
	r.controller = NewFirstCopies(FirstCopiesOptions{
		Overrides:      r.store,
		Forwarded:      func() []string { return r.forwarded },
		PeersReachable: func() bool { return !r.isCutOff },
		InTurn:         func(_ context.Context, _ override.Key, write func() error) error { return write() },
		OwnFreeze:      func() override.PinFreeze { return r.ownFreeze },
		IsDismissed:    func(override.PinFreeze) bool { return r.isDismissed },
		Logger:         slog.New(slog.DiscardHandler),
	})
}

// container returns a running container, given as NAME@MACHINE.
func (r *copiesRig) container(service, key, addr, protocol string) *fleet.Member {
	name, machine, _ := strings.Cut(key, "@")
	r.now = r.now.Add(time.Second)
	return &fleet.Member{
		ID: uuid.New(), Role: fleet.RoleUpstream, Liveness: fleet.Alive, Started: r.now, Service: service, Protocol: protocol,
		Endpoint: fleet.Endpoint{
			Addr: netip.MustParseAddrPort(addr), Weight: 1, Health: fleet.Healthy,
			Tags: map[string]string{"container": name, "machine": machine},
		},
		Probe:      fleet.Probe{Kind: fleet.ProbeTCP},
		Registered: fleet.Registered{By: netip.MustParseAddrPort(addr).Addr().String(), Watched: true},
	}
}

func (r *copiesRig) decide() *registry.Snapshot {
	active, revision := r.store.Active()
	snap, _ := r.registry.Decide(registry.Input{
		Now: r.now, Settled: true, Members: r.members, Overrides: active, Revision: revision, TCPServices: r.store.TCPServices(),
	})
	return snap
}

// run replaces the members, and gives the controller time to do everything that it would.
func (r *copiesRig) run(members ...*fleet.Member) {
	r.members = slices.SortedFunc(slices.Values(members), fleet.CompareIDs)
	for range 12 {
		r.now = r.now.Add(firstCopyInterval)
		r.check(r.controller.pass(r.Context(), r.decide(), r.now))
	}
}

func (r *copiesRig) service(name string) *registry.Service {
	svc, _ := r.decide().Find(name)
	return &svc
}

func (r *copiesRig) assertServed(want ...*fleet.Member) {
	r.Helper()
	var got, wanted []netip.AddrPort
	for _, ep := range r.service("db").Served() {
		got = append(got, ep.Addr)
	}
	for _, m := range want {
		wanted = append(wanted, m.Endpoint.Addr)
	}
	if !slices.Equal(got, wanted) {
		r.Errorf("db is served by %v, want %v", got, wanted)
	}
}

// pinFirst returns the container that the service db has been pinned to.
func (r *copiesRig) pinFirst() *fleet.Member {
	r.Helper()
	first := r.container("db", "db@a", "10.0.0.1:5432", fleet.ProtocolTCP)
	r.run(first)
	r.assertServed(first)
	return first
}

func (r *copiesRig) movePin(to *fleet.Member) {
	_, _, err := r.store.Edit(override.Edit{Key: override.Key{Service: "db"}, Actor: "ann",
		Change: func(override.Override, bool) (override.Override, error) {
			return override.Override{Mode: override.Pin, Endpoints: []override.Endpoint{{Endpoint: to.Endpoint}}}, nil
		}})
	r.check(err)
}

func TestNoOtherCopyIsServedEvenAfterThePinnedOneIsForgotten(t *testing.T) {
	for name, other := range map[string][3]string{
		"on another machine":              {"db@b", "10.0.0.2:5432", fleet.ProtocolTCP},
		"on a machine with the same name": {"db@a", "10.0.0.2:5432", fleet.ProtocolTCP},
		"on the pinned copy's port":       {"other@a", "10.0.0.1:5432", fleet.ProtocolTCP},
		"that calls the service a pool":   {"db@b", "10.0.0.2:5432", fleet.ProtocolTCPPool},
		"that declares no protocol":       {"db@b", "10.0.0.2:5432", ""},
	} {
		t.Run(name, func(t *testing.T) {
			r := newCopiesRig(t)
			r.pinFirst()
			second := r.container("db", other[0], other[1], other[2])
			r.restart()
			r.run(second)
			r.assertServed()
			if svc := r.service("db"); svc.Protocol != fleet.ProtocolTCP || !svc.HasCallAddress() {
				t.Errorf("db has the protocol %q and the address %v", svc.Protocol, svc.CallAddress())
			}
			recreated := r.container("db", "db@a", "10.0.0.1:32768", fleet.ProtocolTCP)
			r.run(second, recreated)
			r.assertServed(recreated)
		})
	}
}

func TestRecordKeepsTheTimeOfTheFirstPinAfterAMove(t *testing.T) {
	r := newCopiesRig(t)
	r.run(r.pinFirst())
	want := r.service("db").List.Since
	r.clockLead = time.Second
	second := r.container("db", "db@b", "10.0.0.2:1", fleet.ProtocolTCP)
	r.movePin(second)
	r.run(second)
	if got := r.store.TCPServices()[0].FirstPinSince; !got.Equal(want) {
		t.Errorf("the first pin is dated %v, want %v", got, want)
	}
}

func TestPinFollowsAContainerToAnotherAddressOfItsOwn(t *testing.T) {
	r := newCopiesRig(t)
	for _, addr := range []string{"172.18.0.2:5432", "172.18.0.3:5432"} {
		m := r.container("db", "db@a", addr, fleet.ProtocolTCP)
		m.Registered.By = "10.0.0.1"
		r.restart()
		r.run(m)
		r.assertServed(m)
	}
}

func TestCopiesThatStartTogetherAreNeverPinned(t *testing.T) {
	r := newCopiesRig(t)
	first, second := r.container("db", "db@a", "10.0.0.1:1", fleet.ProtocolTCP), r.container("db", "db@b", "10.0.0.2:1", fleet.ProtocolTCP)
	r.run(first, second)
	r.assertServed()
	r.restart()
	r.run(second)
	r.assertServed()
	r.movePin(first)
	r.run(first, second)
	r.assertServed(first)
}

func TestOnlyAnOperatorPinsAgainAfterAnUnpin(t *testing.T) {
	r := newCopiesRig(t)
	first := r.pinFirst()
	_, _, err := r.store.Revoke(override.Key{Service: "db"}, "ann", "", nil)
	r.check(err)
	r.restart()
	r.run(first)
	r.assertServed()
	for _, protocol := range []string{"", fleet.ProtocolTCPPool} {
		r.run(r.container("db", "db@b", "10.0.0.2:1", protocol))
		r.assertServed()
	}
}

func TestPinEndsOnceAnUpgradedAgentAnnouncesTheHTTPCheck(t *testing.T) {
	r := newCopiesRig(t)
	r.forwarded = []string{"db"}
	first := r.container("db", "web@a", "10.0.0.1:1", "")
	r.run(first)
	if r.service("db").SingleCopy == nil {
		t.Fatal("the service was not pinned")
	}
	upgraded := *first
	upgraded.LocalCheck = fleet.LocalCheckHTTP
	r.run(&upgraded)
	second := r.container("db", "web@b", "10.0.0.2:1", "")
	r.run(&upgraded, second)
	r.assertServed(&upgraded, second)
}

func TestPinnedCopyCanDeclareAPool(t *testing.T) {
	r := newCopiesRig(t)
	r.pinFirst()
	first := r.container("db", "db@a", "10.0.0.1:1", fleet.ProtocolTCPPool)
	second := r.container("db", "db@b", "10.0.0.2:1", fleet.ProtocolTCPPool)
	r.run(first, second)
	r.assertServed(first, second)
}

func TestUndeclaredServiceIsPinnedOnlyIfItLooksLikeAForwardedDatabase(t *testing.T) {
	for name, c := range map[string]struct {
		prepare  func(r *copiesRig, first *fleet.Member)
		isPinned bool
	}{
		"one copy":               {func(*copiesRig, *fleet.Member) {}, true},
		"not forwarded":          {func(r *copiesRig, _ *fleet.Member) { r.forwarded = nil }, false},
		"an HTTP probe":          {func(_ *copiesRig, m *fleet.Member) { m.Probe.Kind = fleet.ProbeHTTP }, false},
		"an agent's HTTP check":  {func(_ *copiesRig, m *fleet.Member) { m.LocalCheck = fleet.LocalCheckHTTP }, false},
		"an unreachable server":  {func(r *copiesRig, _ *fleet.Member) { r.isCutOff = true }, false},
		"several copies earlier": {func(r *copiesRig, m *fleet.Member) { r.run(m, r.container("db", "db@c", "10.0.0.3:1", "")) }, false},
	} {
		t.Run(name, func(t *testing.T) {
			r := newCopiesRig(t)
			r.forwarded = []string{"db"}
			first := r.container("db", "db@a", "10.0.0.1:1", "")
			c.prepare(r, first)
			r.restart()
			r.run(first)
			second := r.container("db", "db@b", "10.0.0.2:1", "")
			r.run(first, second)
			if c.isPinned {
				r.assertServed(first)
			} else {
				r.assertServed(first, second)
			}
			if r.service("db").HasCallAddress() || r.decide().RouteTable().Find("db") == nil {
				t.Error("the service should have its route, and no address")
			}
		})
	}
}

func TestMovedPinOfAnUndeclaredServiceStillSelectsOneCopy(t *testing.T) {
	r := newCopiesRig(t)
	r.forwarded = []string{"db"}
	r.run(r.container("db", "db@a", "10.0.0.1:1", ""))
	second := r.container("db", "db@b", "10.0.0.2:1", "")
	r.movePin(second)
	r.run(second)
	r.assertServed(second)
	if r.service("db").SingleCopy == nil {
		t.Error("the pin has become an ordinary list")
	}
}

func TestServiceWhoseAddressCollidesIsServedButNeverGetsIt(t *testing.T) {
	const newcomer = "db-12436"
	if calls.AddressOf(newcomer) != calls.AddressOf("db") {
		t.Fatal("the names do not collide")
	}
	r := newCopiesRig(t)
	pool := r.container("db", "db@a", "10.0.0.1:1", fleet.ProtocolTCPPool)
	other := r.container(newcomer, "other@a", "10.0.0.1:2", fleet.ProtocolTCP)
	r.run(pool)
	for _, members := range [][]*fleet.Member{{other}, {pool, other}} {
		r.restart()
		r.run(members...)
		if svc := r.service(newcomer); svc.HasCallAddress() || len(svc.Served()) != 1 || !svc.TCP.HasCollided {
			t.Errorf("the newcomer has the address %v and %d endpoints", svc.CallAddress(), len(svc.Served()))
		}
	}
	if !r.service("db").HasCallAddress() {
		t.Error("the first service has lost its address")
	}
}

func TestProtectedServiceHasNoAddressAndTCPServiceNoRoute(t *testing.T) {
	r := newCopiesRig(t)
	first := r.container("db", "db@a", "10.0.0.1:1", fleet.ProtocolTCP)
	first.Routes = []fleet.Route{{Host: "db.example.org", Prefix: "/"}}
	r.run(first)
	if table := r.decide().RouteTable(); len(table.Rules) > 0 || len(table.Conflicts) != 1 {
		t.Errorf("the routes are %v with the conflicts %v, want only a conflict for the label", table.Rules, table.Conflicts)
	}
	_, _, err := r.store.Edit(override.Edit{Key: override.Key{Service: "db", Endpoint: override.SettingsKey},
		Change: func(override.Override, bool) (override.Override, error) {
			return override.Override{ForwardAuth: "login/check"}, nil
		}})
	r.check(err)
	if r.service("db").HasCallAddress() {
		t.Error("a service that requires a login has an address")
	}
}

func TestLossOfDataStopsAutomaticPinsAtEveryServerUntilItEnds(t *testing.T) {
	for name, end := range map[string]func(r *copiesRig){
		"dismissed": func(r *copiesRig) { r.isDismissed = true },
		"repaired":  func(r *copiesRig) { r.ownFreeze = override.PinFreeze{} },
	} {
		t.Run(name, func(t *testing.T) {
			r, peer := newCopiesRig(t), newCopiesRig(t)
			replicate := func() {
				_, err := peer.store.Merge(r.store.DrainOutbox())
				r.check(err)
			}
			first := r.container("db", "db@a", "10.0.0.1:1", fleet.ProtocolTCP)
			r.ownFreeze = override.PinFreeze{Cause: override.FrozenByDataLoss, Since: r.now}
			r.run(first)
			r.assertServed()
			replicate()
			peer.run(first)
			peer.assertServed()

			end(r)
			r.run(first)
			r.assertServed(first)
			replicate()
			if freeze, _ := peer.store.PinFreeze(); freeze.IsActive() {
				t.Errorf("the other server still has the freeze %v", freeze)
			}
		})
	}
}

// restoreOver makes the rig's database the backup that has replaced another database.
func (r *copiesRig) restoreOver(replaced *copiesRig) (unconfirmed []string) {
	unconfirmed, err := override.MarkRestored(r.db, override.ReadReplacedPins(replaced.db), time.Now())
	r.check(err)
	r.restart()
	return unconfirmed
}

func TestRestoreNamesThePinsThatOnlyTheBackupHas(t *testing.T) {
	r := newCopiesRig(t)
	r.run(r.container("db", "db@a", "10.0.0.1:1", fleet.ProtocolTCP))
	if got := r.restoreOver(r); len(got) > 0 {
		t.Errorf("the replaced database has the pin, but %q is unconfirmed", got)
	}
	if got := r.restoreOver(newCopiesRig(t)); !slices.Equal(got, []string{"db"}) {
		t.Errorf("the unconfirmed pins are %q, want db", got)
	}
}

func TestRestoreWithoutThePinWritesNoneUntilItIsDismissed(t *testing.T) {
	r := newCopiesRig(t)
	r.restoreOver(newCopiesRig(t))
	only := r.container("db", "db@b", "10.0.0.2:1", fleet.ProtocolTCP)
	r.run(only)
	r.assertServed()
	r.isDismissed = true
	r.run(only)
	r.assertServed(only)
}

func TestRestoreKeepsAPinThatWasMovedAfterTheBackup(t *testing.T) {
	backup, current := newCopiesRig(t), newCopiesRig(t)
	first := backup.pinFirst()
	_, err := current.store.Merge(backup.store.DrainOutbox())
	current.check(err)
	second := current.container("db", "db@b", "10.0.0.2:1", fleet.ProtocolTCP)
	current.movePin(second)
	backup.restoreOver(current)
	backup.run(first, second)
	backup.assertServed(second)
}

// renameMachineOf runs the container, and then gives its machine the name "renamed".
func (r *copiesRig) renameMachineOf(container *fleet.Member) {
	renames := NewRenames(r.store, slog.New(slog.DiscardHandler))
	r.run(container)
	renames.advance(r.decide(), r.now)

	renamed := r.container("db", "db@renamed", container.Endpoint.Addr.String(), fleet.ProtocolTCP)
	renamed.ID = container.ID
	r.run(renamed)
	for _, later := range []time.Duration{0, rename.SettleTime} {
		renames.advance(r.decide(), r.now.Add(later))
	}
	r.run(renamed)
}

func TestRestoreKeepsAPinThatHasFollowedARenamedMachine(t *testing.T) {
	backup, current := newCopiesRig(t), newCopiesRig(t)
	backup.pinFirst()
	_, err := current.store.Merge(backup.store.DrainOutbox())
	current.check(err)
	current.renameMachineOf(current.container("db", "db@a", "10.0.0.1:5432", fleet.ProtocolTCP))
	backup.restoreOver(current)
	restarted := backup.container("db", "db@renamed", "10.0.0.1:32768", fleet.ProtocolTCP)
	backup.run(restarted)
	backup.assertServed(restarted)
}

func TestRestoreDropsAPinThatWasWrittenAfterTheDataWasLost(t *testing.T) {
	backup, wiped := newCopiesRig(t), newCopiesRig(t)
	first := backup.pinFirst()
	wiped.clockLead = time.Second
	second := wiped.container("db", "db@b", "10.0.0.2:1", fleet.ProtocolTCP)
	wiped.run(second)
	backup.restoreOver(wiped)
	backup.run(first, second)
	backup.assertServed()
	if pin := backup.service("db").SingleCopy.Pin; pin.Name() != "db@a" {
		t.Errorf("db is pinned to %s, want the backup's copy", pin.Name())
	}
}

func TestPinThatOnlyABackupHasServesNoCopyUntilAnOperatorPinsAgain(t *testing.T) {
	r := newCopiesRig(t)
	first := r.pinFirst()
	second := r.container("db", "db@b", "10.0.0.2:1", fleet.ProtocolTCP)
	r.restoreOver(newCopiesRig(t))
	r.run(first) // The other copy's machine has yet to reconnect.
	r.assertServed()
	r.run(first, second)
	r.assertServed()
	r.isDismissed = true // That does not say which copy has the data.
	r.run(first, second)
	r.assertServed()

	r.run(first) // The other copy is restarting.
	r.assertServed()
	r.movePin(first)
	r.run(first, second)
	r.assertServed(first)
}

func TestPinThatWasWrittenAfterTheDataWasLostDoesNotConfirmTheBackupsPin(t *testing.T) {
	backup, wiped := newCopiesRig(t), newCopiesRig(t)
	backup.pinFirst()
	wiped.clockLead = time.Second
	wiped.pinFirst() // The pin may have been moved to another copy before the loss.
	if got := backup.restoreOver(wiped); !slices.Equal(got, []string{"db"}) {
		t.Errorf("the unconfirmed pins are %q, want db", got)
	}
}

func TestSecondRestoreDoesNotConfirmThePinOfTheFirst(t *testing.T) {
	r := newCopiesRig(t)
	first := r.pinFirst()
	r.restoreOver(newCopiesRig(t))
	if got := r.restoreOver(r); !slices.Equal(got, []string{"db"}) {
		t.Errorf("the unconfirmed pins are %q, want db", got)
	}
	r.run(first)
	r.assertServed()
}

func TestDatabaseThatIsOlderThanTheBackupDoesNotConfirmItsPin(t *testing.T) {
	backup, stale := newCopiesRig(t), newCopiesRig(t)
	backup.pinFirst()
	_, err := stale.store.Merge(backup.store.DrainOutbox())
	stale.check(err)
	second := backup.container("db", "db@b", "10.0.0.2:1", fleet.ProtocolTCP)
	backup.movePin(second)
	backup.restoreOver(stale)
	backup.run(second)
	backup.assertServed()
}

// A machine that cannot be reached may have rebooted, and its engine may have given a random port to another database.
func TestDatabaseThatIsOlderThanTheBackupDoesNotConfirmEvenTheSamePin(t *testing.T) {
	backup, stale := newCopiesRig(t), newCopiesRig(t)
	first := backup.pinFirst()
	_, err := stale.store.Merge(backup.store.DrainOutbox())
	stale.check(err)
	backup.run(first, backup.container("cache", "cache@a", "10.0.0.1:2", fleet.ProtocolTCP))
	if got := backup.restoreOver(stale); !slices.Contains(got, "db") {
		t.Errorf("the unconfirmed pins are %q, want db among them", got)
	}
}

func TestRenameOfItsMachineDoesNotConfirmThePinOfABackup(t *testing.T) {
	r := newCopiesRig(t)
	first := r.pinFirst()
	r.restoreOver(newCopiesRig(t))
	r.renameMachineOf(first)
	r.assertServed()
}

func TestPinnedContainerOnAnUnreachableMachineIsServedOnlyOnAFixedPort(t *testing.T) {
	r := newCopiesRig(t)
	first := r.pinFirst()
	fixed := *first
	fixed.Registered.Unconfirmed, fixed.PortChoice = true, fleet.PortFixed
	r.run(&fixed)
	r.assertServed(&fixed)
	random := fixed
	random.PortChoice = fleet.PortRandom
	r.run(&random)
	r.assertServed()
}
