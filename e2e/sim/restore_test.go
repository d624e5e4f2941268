package sim

import (
	"os"
	"runtime"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/joinclient"
)

func TestEnvoysKeepAnUnknownEndpointForTwoMinutesAfterARestore(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	// Both seeds give a fleet with one server.
	for name, seed := range map[string]uint64{"with the fleet's CA": 6, "without it": 3} {
		dir := newDiskDir(t)
		defer os.RemoveAll(dir)
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newWorld(t, seed, dir, &tally{counts: make(map[string]int)})
				w.mu.Lock()
				defer w.mu.Unlock()
				defer w.shutDown()
				a := w.restoreWithoutNewestApp()
				isUsedBy := func(e *envoy) bool { return e.routesTo(a.service, a.addr) }

				const margin = 5 * time.Second
				w.sleep(afterRestore - margin)
				if users := filter(w.envoys, isUsedBy); len(users) != len(w.envoys) {
					t.Errorf("before the two minutes are over, only %v have %s", users, a)
				}
				w.sleep(2 * margin)
				if users := filter(w.envoys, isUsedBy); len(users) > 0 {
					t.Errorf("after the two minutes, %v still have %s", users, a)
				}
			})
		})
	}
}

// restoreWithoutNewestApp restores the only server, and returns an application that has registered after the backup and
// will not do so again.
func (w *world) restoreWithoutNewestApp() *app {
	w.buildFleet()
	w.startFleet()
	w.awaitRecovery()
	w.makeBackup()
	m := w.slots[len(w.slots)-1].machine
	w.addApps(m, registeredOnce)
	newest := w.slots[len(w.slots)-1]
	w.startApp(newest, m.lowestFreePort())
	w.sleep(5 * time.Second)
	w.servers[0].process.kill()
	w.restoreBackup()
	w.startServer(w.servers[0])
	return newest.app
}

// The old data has an open copy, which has stopped since. The protected copies never register again, so the Envoy keeps them
// until the server's wait ends.
func TestOldDataOpensNoRouteToProtectedCopies(t *testing.T) {
	restore := func(w *world, _ string) { w.restoreBackup() }
	copyBack := func(w *world, oldFiles string) { w.servers[0].dataDir = oldFiles }
	for name, tt := range map[string]struct {
		isOldMachineGone bool
		putBack          func(w *world, oldFiles string)
	}{
		"a restore":                        {putBack: restore},
		"the old copy's address times out": {putBack: restore, isOldMachineGone: true},
		"old files":                        {putBack: copyBack},
		"no data":                          {putBack: func(*world, string) {}},
		"a second start after a restore": {putBack: func(w *world, _ string) {
			w.restoreBackup()
			w.startServer(w.servers[0])
			w.sleep(10 * time.Second)
			w.stopServer(w.servers[0])
		}},
	} {
		t.Run(name, func(t *testing.T) {
			playScenario(t, 1, []appKind{renewing, renewing}, func(w *world) {
				s, web := w.servers[0], w.slots[0].machine
				w.operator.login = w.operator.add(loginRecord())
				old := w.addMachine("web-2", 12, joinclient.Upstream)
				w.replaceCopies(old, "", renewing)
				w.step("route", func() { w.setRecord(w.operator.route, protectedService, true) })
				w.stopServer(s)
				w.makeBackup()
				oldFiles := s.dataDir // Each start continues with a copy.
				w.startServer(s)
				w.sleep(afterServerStart)
				w.replaceCopies(web, fleet.LoginRequired, registeredOnce, registeredOnce, registeredOnce)
				if tt.isOldMachineGone {
					w.powerOff(old)
				}

				s.process.kill()
				w.loseDisk(s)
				tt.putBack(w, oldFiles)
				w.startServer(s)
				w.sleep(afterRestore + afterServerStart)
				w.repeatLostWrites()
			})
		})
	}
}

// crashWithOldFiles kills a server, and leaves it with files that lack a route and an endpoint of the login service on m.
// The server therefore withholds the routes at its next start.
func (w *world) crashWithOldFiles(s *server, m *machine) {
	w.stopServer(s)
	oldFiles := s.dataDir
	w.startServer(s)
	w.awaitRecovery()
	w.step("add what the old files lack", func() {
		w.addSlot(&slot{machine: m, kind: registeredOnce, service: loginService})
		w.setRecord(w.operator.route, loginService, false)
	})
	s.process.kill()
	w.loseDisk(s)
	s.dataDir = oldFiles
}

// The Envoy keeps its open route to the service while the restarted server withholds the routes.
func TestProtectedCopiesStayOutOfTheOpenClusterWhileRoutesAreWithheld(t *testing.T) {
	for name, delay := range map[string]time.Duration{"they start before the server": 0, "they start during its wait": 10 * time.Second} {
		t.Run(name, func(t *testing.T) {
			playScenario(t, 1, []appKind{withLibrary, renewing}, func(w *world) {
				s, open := w.servers[0], w.slots[0]
				m := open.machine
				w.operator.login = w.operator.add(loginRecord())
				w.crashWithOldFiles(s, m)
				w.later(delay, func() {
					w.endApp(open.app)
					w.removeSlot(open)
					protected := &slot{machine: m, kind: withLibrary, service: protectedService, forwardAuth: fleet.LoginRequired}
					w.addSlot(protected)
					w.startApp(protected, firstAppPort+100)
				})
				w.startServer(s)
				w.sleep(2 * afterServerStart)
				w.repeatLostWrites()
			})
		})
	}
}

func TestServiceThatWasProtectedBeforeARestartDoesNotWaitForWithheldRoutes(t *testing.T) {
	for _, kind := range []appKind{withLibrary, renewing} {
		t.Run(string(kind), func(t *testing.T) {
			playScenario(t, 1, []appKind{withLibrary, renewing}, func(w *world) {
				s, e, m := w.servers[0], w.envoys[0], w.slots[0].machine
				w.operator.login = w.operator.add(loginRecord())
				w.replaceCopies(m, fleet.LoginRequired, kind, kind)
				w.crashWithOldFiles(s, m)
				crashed := w.slotsOf(protectedService)[0]
				a := crashed.app
				w.endApp(a)
				w.removeSlot(crashed)
				w.startServer(s)
				w.sleep(10 * time.Second)
				if e.routesTo(a.service, a.addr) {
					t.Errorf("%s still routes to %s, which has crashed", e, a)
				}
				w.sleep(2 * afterServerStart)
				w.repeatLostWrites()
			})
		})
	}
}
