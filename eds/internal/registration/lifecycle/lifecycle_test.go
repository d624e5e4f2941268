package lifecycle

import (
	"context"
	"log/slog"
	"net/netip"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/uuid"

	"github.com/rollcall-fleet/rollcall/eds/internal/barrier"
	"github.com/rollcall-fleet/rollcall/eds/internal/probe"
	"github.com/rollcall-fleet/rollcall/eds/internal/registration/regstore"
	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
	"github.com/rollcall-fleet/rollcall/eds/internal/roster"
	"github.com/rollcall-fleet/rollcall/eds/internal/xds/ledger"
	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/database/databasetest"
	"github.com/rollcall-fleet/rollcall/internal/limit/connlimit"
)

// fixture is a registration with a registry that decides when a test asks for it.
type fixture struct {
	t *testing.T
	*Tracker
	store    *regstore.Store
	registry *registry.Registry
	evidence map[probe.Key]probe.Evidence
	key      probe.Key
	others   atomic.Pointer[DrainStatus] // what the other EDS servers say
	peer     atomic.Pointer[roster.Server]
	clients  *ledger.Ledger
	checked  int
}

func withFixture(t *testing.T, f func(r *fixture)) {
	t.Helper()
	db := databasetest.New(t)
	synctest.Test(t, func(t *testing.T) {
		store, err := regstore.New(regstore.Options{Self: uuid.UUID{1}, DB: db, ListEndedFor: time.Hour, Logger: slog.New(slog.DiscardHandler)})
		if err != nil {
			t.Fatal(err)
		}
		r := &fixture{t: t, store: store, registry: registry.New(registry.Options{}), evidence: map[probe.Key]probe.Evidence{}}
		r.others.Store(&DrainStatus{Drained: true})
		r.peer.Store(&roster.Server{Member: &fleet.Member{ID: uuid.UUID{2}}, State: roster.Active})
		r.clients = ledger.New(10, 10)
		r.Tracker = New(Options{
			Store: store, ServiceAcks: r.clients.ServiceAcks, Acked: make(chan struct{}),
			Accepts: func(context.Context, netip.AddrPort) bool { return true }, CheckNow: func(probe.Key) { r.checked++ }, HeldSlots: connlimit.New(2, 1),
			DrainStatusAt: func(context.Context, *fleet.Member, probe.Key) (DrainStatus, error) { return *r.others.Load(), nil }, LostAfter: time.Hour,
			Barrier: barrier.Barrier{Roster: func() roster.List { return roster.List{*r.peer.Load()} }}, Logger: slog.New(slog.DiscardHandler),
		})
		ctx, cancel := context.WithCancel(t.Context())
		var running sync.WaitGroup
		running.Go(func() { r.Run(ctx) })
		defer running.Wait()
		defer cancel()
		r.key = probe.Key{ID: r.put(), Addr: netip.MustParseAddrPort("10.0.0.7:9000")}
		r.decide()
		f(r)
	})
}

func (r *fixture) put() uuid.UUID {
	r.t.Helper()
	id, _, err := r.store.Put(regstore.Request{
		Member: fleet.Member{Service: "shop", Endpoint: fleet.Endpoint{Addr: netip.MustParseAddrPort("10.0.0.7:9000"), Weight: 1}, Probe: fleet.Probe{Kind: fleet.ProbeTCP}},
		By:     fleet.Registered{By: "alice"},
	})
	if err != nil {
		r.t.Fatal(err)
	}
	return id
}

// decide hands over the next Snapshot, and waits until it was followed.
func (r *fixture) decide() {
	members, revision := r.store.MembersAndRevision()
	snap, _ := r.registry.Decide(registry.Input{Now: time.Now(), Settled: true, Members: members, RegistrationRevision: revision, Evidence: r.evidence})
	r.Update(snap)
	time.Sleep(2 * debounceDelay)
	synctest.Wait()
}

func TestAProgramHearsWhatBecomesOfItsEndpoint(t *testing.T) {
	withFixture(t, func(r *fixture) {
		w := r.Watch("shop", r.key)
		defer w.Close()
		if said := <-w.Value; !said.Decided || !said.Served {
			r.t.Errorf("at first %+v", said)
		}
		r.decide()
		select {
		case said := <-w.Value:
			r.t.Errorf("nothing has changed, and it hears %+v", said)
		default:
		}
		r.evidence[r.key] = probe.Evidence{Verdict: probe.Dead, Probed: true, Since: time.Now()}
		r.decide()
		if said := <-w.Value; said.Served || said.Cause == "" {
			r.t.Errorf("after its port has refused: %+v", said)
		}
	})
}

func TestOutdatedSnapshotEndsNothingUntilTheNextOneConfirmsIt(t *testing.T) {
	withFixture(t, func(r *fixture) {
		r.evidence[r.key] = probe.Evidence{Verdict: probe.Dead, Probed: true, Since: time.Now()}
		members, revision := r.store.MembersAndRevision()
		// A second endpoint keeps the service's list from being empty, which would always count as a change.
		other := *members[0]
		other.ID, other.Endpoint.Addr = uuid.UUID{9}, netip.MustParseAddrPort("10.0.0.8:9000")
		publish := func(revision uint64) (isActive bool) {
			snap, _ := r.registry.Decide(registry.Input{
				Now: time.Now(), Settled: true, Members: []*fleet.Member{members[0], &other}, RegistrationRevision: revision, Evidence: r.evidence,
			})
			r.Update(snap)
			time.Sleep(2 * debounceDelay)
			synctest.Wait()
			isActive, _ = r.store.Status(r.key)
			return isActive
		}
		if !publish(revision - 1) {
			r.t.Fatal("an outdated Snapshot has ended the registration")
		}
		if publish(revision) {
			r.t.Error("the refusal is not repeated, because the service has not changed")
		}
	})
}

func TestARefusalEndsTheRegistration(t *testing.T) {
	withFixture(t, func(r *fixture) {
		r.evidence[r.key] = probe.Evidence{Verdict: probe.Dead, Probed: true, Since: time.Now()}
		r.decide()
		if stands, _ := r.store.Status(r.key); stands {
			r.t.Error("it stands although its port refuses")
		}
		r.evidence[r.key] = probe.Evidence{Verdict: probe.Good, Probed: true, Since: time.Now()} // of the next program at that port
		r.decide()
		if s, _ := r.snap.Find("shop"); len(s.Served()) > 0 {
			r.t.Error("another program at its port gets its requests")
		}
		if r.put() == r.key.ID {
			r.t.Error("another request registers no other process")
		}
		if r.decide(); len(r.snap.Services[0].Served()) != 1 {
			r.t.Error("another request does not bring it back")
		}
	})
}

func TestAProgramMayEndOnceNoClientOfAnyServerHasARequestForIt(t *testing.T) {
	withFixture(t, func(r *fixture) {
		if _, _, err := r.store.End(regstore.Deregistration{Service: "shop", Addr: r.key.Addr, Actor: "alice"}); err != nil {
			r.t.Fatal(err)
		}
		r.decide()
		m, _ := r.snap.Member(r.key.ID)
		if m == nil || m.Liveness != fleet.Alive || m.Endpoint.Health != fleet.Draining {
			r.t.Fatalf("it leaves as %+v", m)
		}
		r.others.Store(&DrainStatus{Behind: "envoy-2"})
		done := make(chan DrainStatus, 1)
		go func() {
			ctx, cancel := context.WithTimeout(r.t.Context(), time.Minute)
			defer cancel()
			done <- r.WaitDrained(ctx, r.key)
		}()
		time.Sleep(5 * time.Second)
		r.RecordReceipt(m, fleet.Receipt{State: fleet.ReceiptGone})
		time.Sleep(5 * time.Second)
		select {
		case said := <-done:
			r.t.Fatalf("clients of another server have requests, and it may end: %+v", said)
		default:
		}
		r.others.Store(&DrainStatus{Drained: true})
		if said := <-done; !said.Drained {
			r.t.Errorf("nobody has requests: %+v", said)
		}
		if r.store.Members()[0].Liveness != fleet.Left {
			r.t.Error("it has not left")
		}
	})
}

func TestAProgramThatLeavesHearsWhoHoldsItUp(t *testing.T) {
	withFixture(t, func(r *fixture) {
		r.others.Store(&DrainStatus{Behind: "envoy-2"})
		m, _ := r.snap.Member(r.key.ID)
		r.RecordReceipt(m, fleet.Receipt{State: fleet.ReceiptGone})
		ctx, cancel := context.WithTimeout(r.t.Context(), 3*time.Second)
		defer cancel()
		if said := r.WaitDrained(ctx, r.key); said.Drained || said.Behind != "envoy-2" {
			r.t.Errorf("it hears %+v", said)
		}
	})
}

// leave ends the registration, and returns what the program hears within so long.
func (r *fixture) leave(within time.Duration) <-chan DrainStatus {
	r.t.Helper()
	if _, _, err := r.store.End(regstore.Deregistration{Service: "shop", Addr: r.key.Addr, Actor: "alice"}); err != nil {
		r.t.Fatal(err)
	}
	r.decide()
	done := make(chan DrainStatus, 1)
	go func() {
		ctx, cancel := context.WithTimeout(r.t.Context(), within)
		defer cancel()
		done <- r.WaitDrained(ctx, r.key)
	}()
	return done
}

func TestReceiptIsKeptHoweverManyOthersLeave(t *testing.T) {
	withFixture(t, func(r *fixture) {
		r.others.Store(&DrainStatus{Behind: "envoy-2"})
		done := r.leave(time.Minute)
		m, _ := r.snap.Member(r.key.ID)
		r.RecordReceipt(m, fleet.Receipt{State: fleet.ReceiptGone})
		for range 2 * maxReceipts {
			r.RecordReceipt(&fleet.Member{ID: uuid.New()}, fleet.Receipt{State: fleet.ReceiptGone})
		}
		r.decide()
		if n := len(r.receipts); n != 1 {
			r.t.Errorf("%d receipts are kept", n)
		}
		r.others.Store(&DrainStatus{Drained: true})
		if said := <-done; !said.Drained {
			r.t.Errorf("it hears %+v", said)
		}
	})
}

// Its connections are those of another machine.
func TestRequestsThatNobodySeesHaveABoundedTime(t *testing.T) {
	withFixture(t, func(r *fixture) {
		done := r.leave(time.Minute)
		time.Sleep(4 * time.Second) // A client gets the drain late, and sends requests until then.
		acked := time.Now()
		m, _ := r.snap.Member(r.key.ID)
		r.RecordReceipt(m, fleet.Receipt{State: fleet.ReceiptGone, Behind: "*"})
		said := <-done
		if took := time.Since(acked); !said.Drained || took < UnobservedGracePeriod || took > 2*UnobservedGracePeriod {
			r.t.Errorf("after %s it hears %+v", took, said)
		}
	})
}

func TestOnlyAGracePeriodThatHasBegunOutlastsTheTimeout(t *testing.T) {
	for receiptAfter, want := range map[time.Duration]bool{7 * time.Second: true, 11 * time.Second: false} {
		withFixture(t, func(r *fixture) {
			<-r.leave(time.Second)
			done := make(chan DrainStatus, 1)
			go func() { done <- r.WaitDrainedWithGrace(r.t.Context(), r.key, 10*time.Second) }()
			time.Sleep(receiptAfter)
			m, _ := r.snap.Member(r.key.ID)
			r.RecordReceipt(m, fleet.Receipt{State: fleet.ReceiptGone, Behind: "*"})
			if got := <-done; got.Drained != want {
				r.t.Errorf("with a receipt after %s, the status is %+v", receiptAfter, got)
			}
		})
	}
}

func TestProgramThatLeavesBeforeTheRegistryKnowsItIsNotGoneYet(t *testing.T) {
	withFixture(t, func(r *fixture) {
		if _, _, err := r.store.End(regstore.Deregistration{Service: "shop", Addr: r.key.Addr, Actor: "alice"}); err != nil {
			r.t.Fatal(err)
		}
		r.key.ID = r.put() // the next program
		if _, _, err := r.store.End(regstore.Deregistration{Service: "shop", Addr: r.key.Addr, Actor: "alice"}); err != nil {
			r.t.Fatal(err)
		}
		said := make(chan DrainStatus, 1)
		go func() { said <- r.LocalDrainStatus(r.t.Context(), r.key) }()
		synctest.Wait()
		r.decide()
		if got := <-said; got.Drained {
			r.t.Error("nobody has said that its clients have finished, and it hears that they have")
		}
	})
}

func TestProgramThatHasLeftLongAgoIsAnsweredSoon(t *testing.T) {
	withFixture(t, func(r *fixture) {
		if _, _, err := r.store.End(regstore.Deregistration{Service: "shop", Addr: r.key.Addr, Actor: "alice"}); err != nil {
			r.t.Fatal(err)
		}
		r.store.Observe(r.key, regstore.AnyRevision, regstore.Drained)
		time.Sleep(2 * time.Hour)
		if said := <-r.leave(5 * time.Second); !said.Drained {
			r.t.Errorf("it hears %+v", said)
		}
	})
}

func TestTheEndOfAHeldRequestHasThePortLookedAt(t *testing.T) {
	withFixture(t, func(r *fixture) {
		party := netip.MustParseAddr("10.0.0.7")
		release, ok := r.Hold(party, r.key)
		if _, second := r.Hold(party, r.key); !ok || second {
			r.t.Fatalf("places for one address: %v, %v", ok, second)
		}
		if _, held := r.store.Status(r.key); !held {
			r.t.Error("it is not held")
		}
		release()
		if _, held := r.store.Status(r.key); held || r.checked != 1 {
			r.t.Errorf("after its end it is held: %v, looked at %d times", held, r.checked)
		}
	})
}

// A machine may never be back.
func TestEndpointThatIsSilentForLongIsForgotten(t *testing.T) {
	withFixture(t, func(r *fixture) {
		running, cancel := context.WithCancel(r.t.Context())
		done := make(chan struct{})
		go func() { r.store.Run(running); close(done) }()
		defer func() { cancel(); <-done }()
		stands := func() bool { stands, _ := r.store.Status(r.key); return stands }
		for port := range uint16(3) { // others answer: this server is not cut off
			id, _, err := r.store.Put(regstore.Request{
				Member: fleet.Member{Service: "shop", Endpoint: fleet.Endpoint{Addr: netip.AddrPortFrom(r.key.Addr.Addr(), port+1), Weight: 1}, Probe: fleet.Probe{Kind: fleet.ProbeTCP}},
				By:     fleet.Registered{By: "alice"},
			})
			if err != nil {
				r.t.Fatal(err)
			}
			r.evidence[probe.Key{ID: id, Addr: netip.AddrPortFrom(r.key.Addr.Addr(), port+1)}] = probe.Evidence{Verdict: probe.Good, Probed: true, Since: time.Now()}
		}
		time.Sleep(time.Minute) // it is late
		r.evidence[r.key] = probe.Evidence{Verdict: probe.Good, Probed: true, Since: time.Now()}
		r.decide()
		if time.Sleep(2 * time.Hour); !stands() {
			r.t.Fatal("it answers, and its registration has ended")
		}
		r.evidence[r.key] = probe.Evidence{Verdict: probe.Silent, Probed: true, Since: time.Now()}
		for range 3 { // a guard may keep it at first
			r.decide()
			time.Sleep(10 * time.Minute)
		}
		if !stands() {
			r.t.Error("it may only be cut off, and its registration has ended")
		}
		time.Sleep(time.Hour)
		r.decide()
		if stands() {
			r.t.Error("it is looked at for ever")
		}
	})
}
