package sim

import (
	"os"
	"runtime"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rollcall-fleet/rollcall/gossip"
	"github.com/rollcall-fleet/rollcall/internal/joinclient"
)

// This file holds sequences of events that the random rounds seldom or never produce.

// playScenario starts a fleet with one server, the given number of Envoys and one machine with applications of the given
// kinds. It then calls play, after which the fleet must recover. The invariants apply throughout.
func playScenario(t *testing.T, envoys int, kinds []appKind, play func(*world)) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	dir := newDiskDir(t)
	defer os.RemoveAll(dir)
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 0, dir, &tally{counts: make(map[string]int)})
		w.mu.Lock()
		defer w.mu.Unlock()
		defer w.shutDown()
		w.addServer()
		w.addApps(w.addMachine("web-1", 11, joinclient.Upstream), kinds...)
		for range envoys {
			w.addEnvoy(true)
		}
		w.addOperator()
		w.startFleet()
		w.awaitRecovery()
		play(w)
		w.awaitRecovery()
	})
}

// The restarted server remembers the upstream, but has never seen it identify itself, so the responses of the next
// application at its port do not prove that it has exited.
func TestAnExpiredLeaseDoesNotReturnAnAddressToADeadUpstream(t *testing.T) {
	playScenario(t, 1, []appKind{withLibrary, withLibrary}, func(w *world) {
		s, reused := w.servers[0], w.slots[0]
		s.process.kill()
		w.endApp(reused.app)
		w.sleep(afterPartition) // Gossip notices the crash.
		reused.kind = registeredOnce
		w.startApp(reused, reused.app.addr.Port())
		w.startServer(s)
		w.awaitRecovery()
		w.sleep(2 * leaseTime)
	})
}

// An Envoy that has endpoints is also protected by their number, because a starting server sends it no fewer. A new
// Envoy has none, so it depends on the server's wait for gossip to settle.
func TestANewEnvoyGetsNoIncompleteListFromAStartingServer(t *testing.T) {
	playScenario(t, 1, []appKind{withLibrary, withLibrary}, func(w *world) {
		s, e := w.servers[0], w.envoys[0]
		s.process.kill()
		e.process.kill()
		m := w.addMachine("web-2", 12, joinclient.Upstream)
		w.addApps(m, withLibrary)
		w.boot(m, 0)
		repair := w.cutOff(s, m)
		w.later(500*time.Millisecond, repair)
		w.startServer(s)
		w.sleep(10 * time.Millisecond)
		w.startEnvoy(e)

		service := m.slots[0].service
		for e.clusters[service] == nil && time.Since(s.startedAt) < afterServerStart {
			w.sleep(time.Millisecond)
		}
		if v := w.compareEndpoints("the first list of "+e.String(), service, e.clusters[service].healthy(), nil); v != nil {
			w.report(*v)
		}
	})
}

// An isolated server keeps the endpoints that are in service, which a drained one is not. Its registration would end
// after an hour of silence, far longer than any random fault, and an application that registered once would not return.
func TestAnIsolatedServerKeepsTheRegistrationOfADrainedEndpoint(t *testing.T) {
	playScenario(t, 0, []appKind{registeredOnce, registeredOnce}, func(w *world) {
		a := w.slots[0].app
		drain := w.drainRecord(a.target())
		w.setRecord(drain, drained, false)
		w.awaitRecovery()
		repair := w.cutOff(w.servers[0], a.machine)
		w.sleep(gossip.DefaultForget + 3*time.Minute)
		repair()
		w.setRecord(drain, absent, false)
	})
}

// requireConfirmedDrain stops an application, whose drain must be confirmed so that the invariants apply to it.
func (w *world) requireConfirmedDrain(a *app) {
	if time.Now().Before(a.deadInstanceHiddenUntil) {
		w.t.Errorf("the invariants do not apply to %s yet", a)
	}
	w.stopApp(a)
	if w.tally.counts["drains that were confirmed: "+string(a.kind)] == 0 {
		w.t.Errorf("the drain of %s was not confirmed", a)
	}
}

func TestTheOldInstanceDrainsAfterAFailedReload(t *testing.T) {
	for kind, pause := range map[appKind]time.Duration{holding: time.Second, renewing: silentInstanceTime} {
		t.Run(string(kind), func(t *testing.T) {
			playScenario(t, 1, []appKind{kind, kind}, func(w *world) {
				a := w.slots[0].app
				w.reloadApp(a, 3*time.Second, true /* crashes */)
				w.sleep(pause)
				w.requireConfirmedDrain(a)
			})
		})
	}
}

func TestAReloadKeepsTheEndpointInService(t *testing.T) {
	playScenario(t, 1, []appKind{holding, renewing}, func(w *world) {
		for _, s := range w.slots {
			if !w.reloadApp(s.app, 2*leaseTime, false /* crashes */) {
				t.Errorf("the new instance of %s has not registered", s.app)
			}
		}
	})
}

func TestARegistrarDrainsRightAfterItsPredecessorWasKilled(t *testing.T) {
	playScenario(t, 1, []appKind{withRegistrar, withRegistrar}, func(w *world) {
		a := w.slots[0].app
		w.addRegistrar(a, true /* killsPrevious */, 0)
		w.sleep(500 * time.Millisecond)
		w.requireConfirmedDrain(a)
	})
}

// A server without data or seeds settles at once. It does not know the container, but the Envoy still uses it, because the
// server withholds its shorter list.
func TestStoppingAContainerWarnsIfTheOnlyServerHasLostItsData(t *testing.T) {
	playScenario(t, 1, []appKind{inContainer, inContainer, inContainer}, func(w *world) {
		s, a := w.servers[0], w.slots[0].app
		s.process.kill()
		w.loseDisk(s)
		repair := w.cutOff(s, a.machine) // The Envoy must reconnect before the agent does.
		stopped := w.spawn(func() { w.stopApp(a) })
		w.startServer(s)
		w.sleep(failoverTime)
		repair()
		w.await(stopped)
		if w.tally.counts["drains that were confirmed: "+string(a.kind)] > 0 {
			t.Errorf("the drain of %s was confirmed without a warning", a)
		}
	})
}

// The server remembers the crashed containers for their routes, and after its restart cannot tell that they were replaced.
func TestAnEmptiedMachineIsNotReportedDownBecauseOfEarlierCrashes(t *testing.T) {
	playScenario(t, 1, []appKind{inContainer, inContainer}, func(w *world) {
		other := w.addMachine("web-2", 12, joinclient.Upstream)
		w.addApps(other, withLibrary, withLibrary)
		w.boot(other, 0)
		w.awaitRecovery()
		a, b := w.slots[0].app, w.slots[1].app
		w.endApp(a)
		w.endApp(b)
		w.startApp(a.slot, b.addr.Port())
		w.startApp(b.slot, a.addr.Port())
		w.awaitRecovery()
		w.sleep(leaseTime) // The server saves its checkpoint.
		w.servers[0].process.kill()
		w.startServer(w.servers[0])
		w.sleep(afterServerStart)
		w.stopApp(a.slot.app)
		w.stopApp(b.slot.app)
		for range 10 { // A loss is a problem for ten minutes.
			w.sleep(time.Minute)
			if v := w.findFalseAlarm(nil); v != nil {
				w.report(*v)
			}
		}
	})
}

// The restored server takes the instance in the backup for the owner of the address, so it does not drain the endpoint.
func TestDeregistrationWarnsIfARestoredServerKnowsOnlyAnEarlierInstance(t *testing.T) {
	playScenario(t, 1, []appKind{registeredOnce, withLibrary}, func(w *world) {
		s, earlier := w.servers[0], w.slots[0].app
		w.makeBackup()
		w.endApp(earlier)
		w.startApp(earlier.slot, earlier.addr.Port())
		w.awaitRecovery()
		s.process.kill()
		w.loseDisk(s)
		w.restoreBackup()
		w.startServer(s)
		w.sleep(afterServerStart)
		a := earlier.slot.app
		w.stopApp(a)
		if w.tally.counts["drains that were confirmed: "+string(a.kind)] > 0 {
			t.Errorf("the drain of %s was confirmed without a warning", a)
		}
	})
}

// cutOff drops all packets from a server to a machine until repair is called.
func (w *world) cutOff(s *server, m *machine) (repair func()) {
	w.tracef("%s is cut off from %s", s.machine.name, m.name)
	return w.net.Block(networksOf([]*machine{s.machine}), networksOf([]*machine{m}))
}
