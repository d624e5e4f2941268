package sim

import (
	"os"
	"runtime"
	"testing"
	"testing/synctest"
	"time"
)

// The backup does not list the Envoys of the other servers, and each Envoy tries those servers too before it comes here.
func TestRestoredServerConfirmsNoStopBeforeEnvoysCanHaveFoundIt(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	dir := newDiskDir(t)
	defer os.RemoveAll(dir)
	synctest.Test(t, func(t *testing.T) {
		const seedWithThreeServers = 5
		w := newWorld(t, seedWithThreeServers, dir, &tally{counts: make(map[string]int)})
		w.mu.Lock()
		defer w.mu.Unlock()
		defer w.shutDown()
		w.areCallersIdle = true
		w.buildFleet()
		w.startFleet()
		w.awaitRecovery()
		restored := w.servers[0]
		w.stopServer(restored) // Its Envoys move to the other servers.
		w.sleep(afterPartition)
		w.startServer(restored)
		w.awaitRecovery()
		w.sleep(leaseTime) // The server saves its checkpoint.
		w.makeBackup()
		for _, s := range w.servers {
			s.process.kill()
		}
		w.sleep(afterPartition) // Gossip notices the crashes.
		w.restoreBackup()
		for _, e := range w.envoys {
			w.cutOff(restored, e.machine)
		}
		w.startServer(restored)

		a := w.slots[0].app
		w.later(time.Duration(len(w.servers))*maxReconnectDelay, func() {
			if !a.isRunning() {
				t.Errorf("%s was stopped before the Envoys could try every server", a)
			}
			w.hasStopped = true // These Envoys never arrive, so the stop ends without them.
		})
		w.stopApp(a)
		w.awaitTasks()
	})
}
