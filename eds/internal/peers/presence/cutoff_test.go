package presence_test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/reports/observed"
	"github.com/rollcall-fleet/rollcall/eds/internal/xds/ledger"
	"github.com/rollcall-fleet/rollcall/fleet"
)

const edgeIsCutOff = "Envoy edge at 10.0.1.1 is cut off"

func TestCutOffEnvoyBlocksWaitsOnAllServersForTenMinutes(t *testing.T) {
	inFleet(t, func(t *testing.T, _ *testFleet, a, b *testServer) {
		a.timeOut(a.connect("edge", "10.0.1.1"), nil)
		expectGaps(t, edgeIsCutOff, true, a, b)
		if len(b.CutOff()) != 1 || b.Gaps("shop").Any || b.Gaps("").Any {
			t.Errorf("the other server lists %v, or applies it to what the Envoy did not subscribe to", b.CutOff())
		}
		time.Sleep(observed.MissingProblemPeriod - 3*settleTime)
		expectGaps(t, edgeIsCutOff, true, a, b)
		time.Sleep(settleTime)
		expectGaps(t, "", true, a, b)
		time.Sleep(observed.MissingNotePeriod)
		expectGaps(t, "", false, a, b)
	})
}

func TestOnlyTheSameClientEndsACutOff(t *testing.T) {
	for name, c := range map[string]struct {
		before, meanwhile, after func(a, b *testServer)
		want                     string
	}{
		"it moves to another server":       {meanwhile: func(_, b *testServer) { b.connect("edge", "10.0.1.1") }},
		"it returns to the same server":    {after: func(a, _ *testServer) { a.connect("edge", "10.0.1.1") }},
		"it returns to another server":     {after: func(_, b *testServer) { b.connect("edge", "10.0.1.1") }},
		"it moves and is then stopped":     {meanwhile: func(_, b *testServer) { b.ledger.Close(b.connect("edge", "10.0.1.1"), true, time.Now()) }},
		"another node ID connects":         {after: func(_, b *testServer) { b.connect("other", "10.0.1.1") }, want: edgeIsCutOff},
		"another address connects":         {after: func(_, b *testServer) { b.connect("edge", "10.0.1.2") }, want: edgeIsCutOff},
		"a namesake was already connected": {before: func(_, b *testServer) { b.connect("edge", "10.0.1.1") }, want: edgeIsCutOff},
	} {
		t.Run(name, func(t *testing.T) {
			inFleet(t, func(t *testing.T, _ *testFleet, a, b *testServer) {
				run := func(step func(a, b *testServer)) {
					if step != nil {
						step(a, b)
					}
				}
				run(c.before)
				a.timeOut(a.connect("edge", "10.0.1.1"), func() { run(c.meanwhile) })
				for range 700 {
					time.Sleep(10 * time.Millisecond)
					if c.meanwhile != nil && len(a.CutOff())+len(b.CutOff()) > 0 {
						t.Fatal("the status briefly reports an Envoy that had already moved")
					}
				}
				run(c.after)
				expectGaps(t, c.want, c.want != "", a, b)
			})
		})
	}
}

// The third server learns of the timeout, but has not seen the Envoy return. The servers tick at different times, so each
// could hand the record back to one that has just dropped it.
func TestEnvoyThatHasMovedIsForgottenByThreeServers(t *testing.T) {
	inFleet(t, func(t *testing.T, f *testFleet, a, b *testServer) {
		time.Sleep(100 * time.Millisecond)
		c := f.start(3, disk{})
		time.Sleep(settleTime)
		a.timeOut(a.connect("edge", "10.0.1.1"), func() { b.connect("edge", "10.0.1.1") })
		expectGaps(t, "", false, a, b, c)

		a.timeOut(a.connect("edge", "10.0.1.1"), nil)
		expectGaps(t, edgeIsCutOff, true, a, b, c)
		b.connect("edge", "10.0.1.1")
		expectGaps(t, "", false, a, b, c)
	})
}

func TestEnvoyOnAServersMachineIsRecognizedByTheOtherServers(t *testing.T) {
	inFleet(t, func(t *testing.T, _ *testFleet, a, b *testServer) {
		a.timeOut(a.connect("edge", "127.0.0.1"), func() { b.connect("edge", "127.0.0.1") })
		expectGaps(t, "Envoy edge at 10.0.0.1 is cut off", true, a, b)
		b.connect("edge", "10.0.0.1")
		expectGaps(t, "", false, a, b)
	})
}

func TestApplicationsAndRESTClientsAreListedButDoNotBlock(t *testing.T) {
	inFleet(t, func(t *testing.T, _ *testFleet, a, b *testServer) {
		a.timeOut(a.connect("app", "10.0.1.1"), nil)
		a.poll("stopped", "10.0.1.2")
		a.poll("moved", "10.0.1.3")
		for range 70 {
			time.Sleep(time.Second)
			b.poll("moved", "10.0.1.3")
		}
		expectGaps(t, "", true, a, b)
		if list := b.CutOff(); len(list) != 2 || list[0].Kind != ledger.KindGRPC || list[1].Name() != "stopped@10.0.1.2" {
			t.Errorf("the cut-off clients are %+v", list)
		}
	})
}

func TestCutOffEnvoyOutlivesTheServerThatNoticedIt(t *testing.T) {
	inFleet(t, func(t *testing.T, f *testFleet, a, b *testServer) {
		a.timeOut(a.connect("edge", "10.0.1.1"), nil)
		time.Sleep(settleTime)
		a.exit(fleet.Left)
		expectGaps(t, edgeIsCutOff, true, b)
		b.exit(fleet.Left)
		expectGaps(t, edgeIsCutOff, true, f.start(2, b.saved))
	})
}

func TestEnvoysOfACrashedServerAreMissingUntilTheyReconnect(t *testing.T) {
	for name, c := range map[string]struct {
		isClean      bool
		whileDown    func(a *testServer)
		afterRestart func(successor *testServer)
		want         string
	}{
		"it stays away":               {want: edgeIsCutOff},
		"it returns to the successor": {afterRestart: func(s *testServer) { s.connect("edge", "10.0.1.1") }},
		"it has moved":                {whileDown: func(a *testServer) { a.connect("edge", "10.0.1.1") }},
		"the server shut down":        {isClean: true},
		"the crash was long ago":      {whileDown: func(*testServer) { time.Sleep(2 * time.Hour) }},
	} {
		t.Run(name, func(t *testing.T) {
			inFleet(t, func(t *testing.T, f *testFleet, a, b *testServer) {
				b.connect("edge", "10.0.1.1")
				b.connect("app", "10.0.1.2")
				time.Sleep(2 * observed.MissingProblemPeriod)
				var onDisk disk
				b.change(func() { onDisk = b.saved })
				if c.isClean {
					b.exit(fleet.Left)
					onDisk = b.saved
				} else {
					b.exit(fleet.Dead)
				}
				if c.whileDown != nil {
					c.whileDown(a)
				}
				successor := f.start(2, onDisk)
				time.Sleep(settleTime)
				if list := slices.Concat(a.CutOff(), successor.CutOff()); len(list) > 0 {
					t.Errorf("the status reports %v, although it has had little time to reconnect", list)
				}
				if c.afterRestart != nil {
					c.afterRestart(successor)
				}
				isMissing := c.want != ""
				expectGaps(t, c.want, isMissing, a, successor)
				time.Sleep(settleTime)
				if list := successor.CutOff(); (len(list) == 1) != isMissing {
					t.Errorf("the status reports %v", list)
				}
			})
		})
	}
}

func TestDismissalEndsOneCutOff(t *testing.T) {
	inFleet(t, func(t *testing.T, f *testFleet, a, b *testServer) {
		a.timeOut(a.connect("edge", "10.0.1.1"), nil)
		time.Sleep(settleTime)
		f.dismiss(b.Gaps("web").Blocking[0].Dismiss)
		expectGaps(t, "", true, a, b)
		a.timeOut(a.connect("edge", "10.0.1.1"), nil)
		expectGaps(t, edgeIsCutOff, true, a, b)
	})
}

func TestUnreachableServerBlocksWaitsWhileItsEnvoysAreMissing(t *testing.T) {
	const two = "EDS server 10.0.0.2:7946 is unreachable, and 2 Envoys that used it have not connected to another server: x@10.0.1.1, y@10.0.1.2"
	const one = "EDS server 10.0.0.2:7946 is unreachable, and 1 Envoy that used it has not connected to another server: y@10.0.1.2"
	for name, c := range map[string]struct {
		isClean      bool
		then         func(f *testFleet, a, b *testServer)
		want         string
		isAnyMissing bool
	}{
		"nothing else happens":    {want: two, isAnyMissing: true},
		"it shut down cleanly":    {isClean: true},
		"one Envoy moves":         {then: func(_ *testFleet, a, _ *testServer) { a.connect("x", "10.0.1.1") }, want: one, isAnyMissing: true},
		"an application connects": {then: func(_ *testFleet, a, _ *testServer) { a.connect("app", "10.0.1.1") }, want: two, isAnyMissing: true},
		"a new Envoy connects":    {then: func(_ *testFleet, a, _ *testServer) { a.connect("z", "10.0.1.1") }, want: two, isAnyMissing: true},
		"both move, to two servers": {then: func(f *testFleet, a, _ *testServer) {
			a.connect("x", "10.0.1.1")
			f.start(3, disk{}).connect("y", "10.0.1.2")
		}},
		"both move and are stopped later": {then: func(_ *testFleet, a, _ *testServer) {
			moved := []*ledger.Account{a.connect("x", "10.0.1.1"), a.connect("y", "10.0.1.2")}
			time.Sleep(settleTime)
			for _, c := range moved {
				a.ledger.Close(c, true, time.Now())
			}
		}},
		"it is restarted without its data": {then: func(f *testFleet, _, _ *testServer) { f.start(2, disk{}) },
			want: "Envoy x at 10.0.1.1 is cut off; Envoy y at 10.0.1.2 is cut off", isAnyMissing: true},
		"gossip forgets it": {then: func(_ *testFleet, _, b *testServer) { b.change(func() { b.forgotten = true }) }, want: two, isAnyMissing: true},
		"ten minutes pass":  {then: func(*testFleet, *testServer, *testServer) { time.Sleep(observed.MissingProblemPeriod) }, isAnyMissing: true},
		"it gets dismissed": {then: func(f *testFleet, a, _ *testServer) { f.dismiss(a.Gaps("web").Blocking[0].Dismiss) }, isAnyMissing: true},
		"it responds again": {then: func(_ *testFleet, _, b *testServer) { b.change(func() { b.member.Liveness = fleet.Alive }) }},
	} {
		t.Run(name, func(t *testing.T) {
			inFleet(t, func(t *testing.T, f *testFleet, a, b *testServer) {
				a.connect("stays", "10.0.1.9")
				b.connect("x", "10.0.1.1")
				b.connect("y", "10.0.1.2")
				b.connect("app", "10.0.1.3")
				time.Sleep(time.Second)
				if c.isClean {
					b.exit(fleet.Left)
				} else {
					b.exit(fleet.Dead)
				}
				if time.Sleep(time.Second); c.then != nil {
					c.then(f, a, b)
				}
				expectGaps(t, c.want, c.isAnyMissing, a)
				// An operator must be able to dismiss whatever blocks a wait.
				if b.forgotten && len(a.roster.Servers()) != 1 {
					t.Errorf("the status lists the servers %+v", a.roster.Servers())
				}
			})
		})
	}
}

func TestServerWithoutEnvoysBlocksNothing(t *testing.T) {
	inFleet(t, func(t *testing.T, _ *testFleet, a, b *testServer) {
		b.ledger.Close(b.connect("stopped", "10.0.1.1"), true, time.Now())
		b.connect("app", "10.0.1.3")
		time.Sleep(time.Second)
		if n, flags := a.ClientsElsewhere(), a.Flags(); n != 1 || len(flags) != 1 || flags[0].Values["--near"] != "2" {
			t.Errorf("the other server has %d clients and the flags %v", n, flags)
		}
		b.exit(fleet.Dead)
		expectGaps(t, "", false, a)
	})
}

func TestNotesCannotCrowdOutACutOffEnvoy(t *testing.T) {
	inFleet(t, func(t *testing.T, _ *testFleet, a, b *testServer) {
		a.timeOut(a.connect("edge", "10.0.1.1"), nil)
		for i := range 2 * ledger.MaxVanished {
			c := a.connect(fmt.Sprint("app", i), "10.0.1.2")
			a.ledger.RecordTimeout(c, time.Now(), time.Now())
			a.ledger.Close(c, false, time.Now())
		}
		expectGaps(t, edgeIsCutOff, true, a, b)
		if n := len(a.CutOff()); n != ledger.MaxVanished {
			t.Errorf("%d clients are remembered, want %d", n, ledger.MaxVanished)
		}
	})
}

// After a restart, gossip can tell a server about another one that has already died.
func TestLostServerThatNeverListedItsClientsMayHaveSome(t *testing.T) {
	inFleet(t, func(t *testing.T, f *testFleet, a, b *testServer) {
		b.exit(fleet.Dead)
		late := f.start(3, disk{})
		time.Sleep(settleTime)
		expectGaps(t, "", false, a)
		expectGaps(t, "", true, late)
	})
}
