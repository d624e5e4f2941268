package sim

import (
	"os"
	"runtime"
	"testing"
	"testing/synctest"
	"time"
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
