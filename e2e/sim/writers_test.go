package sim

import (
	"errors"
	"fmt"
	"net/http"
	"os"
	"runtime"
	"testing"
	"testing/synctest"
	"time"

	"github.com/anishathalye/porcupine"

	"github.com/rollcall-fleet/rollcall/internal/joinclient"
)

// stateWrite drains one of a service's two endpoints with keep=1, or ends its drain.
type stateWrite struct {
	endpoint int
	drains   bool
}

// oneServerModel says whether a single server accepts a stateWrite. Its state says which endpoints are drained.
func oneServerModel() porcupine.Model {
	return porcupine.Model{
		Init: func() any { return [2]bool{} },
		Step: func(state, input, output any) (bool, any) {
			drained, write, wasAccepted := state.([2]bool), input.(stateWrite), output.(bool)
			if write.drains && drained[1-write.endpoint] {
				return !wasAccepted, drained
			}
			drained[write.endpoint] = write.drains
			return wasAccepted, drained
		},
	}
}

// The history has no reads, because they are local and may lag.
func TestWritesAtThreeServersAreLinearizable(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	dir := newDiskDir(t)
	defer os.RemoveAll(dir)
	var history []porcupine.Operation
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 0, dir, &tally{counts: make(map[string]int)})
		w.mu.Lock()
		defer w.mu.Unlock()
		defer w.shutDown()
		for range 3 {
			w.addServer()
		}
		w.addApps(w.addMachine("web-1", 11, joinclient.Upstream), withLibrary, withLibrary)
		w.addOperator()
		w.startFleet()
		w.awaitRecovery()
		history = w.writeAtAllServers()
	})
	if result := porcupine.CheckOperationsTimeout(oneServerModel(), history, time.Minute); result != porcupine.Ok {
		t.Errorf("the history of %d writes is %s", len(history), result)
	}
}

// writeAtAllServers sends rounds of up to four simultaneous writes. If more writes overlapped, some order would explain
// almost any outcome.
func (w *world) writeAtAllServers() (history []porcupine.Operation) {
	p := w.newProcess(w.operator.machine, "writers")
	defer p.kill()
	hosts := []object{{"ip_address": "10.9.0.1", "port": 80}, {"ip_address": "10.9.0.1", "port": 81}}
	w.must(w.call(p, request{server: w.servers[0], method: http.MethodPost, path: "/edsservice/listed", body: object{"hosts": hosts}}))

	var events int64 // Virtual time has ties, so a counter orders the events. w.mu guards it.
	for range 150 {
		var writers []<-chan struct{}
		for i := range 1 + w.plan.IntN(4) {
			s := pick(w.plan, w.servers)
			write := stateWrite{endpoint: w.plan.IntN(2), drains: w.plan.IntN(3) > 0}
			writers = append(writers, w.spawn(func() {
				events++
				op := porcupine.Operation{ClientId: i, Input: write, Call: events}
				op.Output = w.sendStateWrite(p, s, write)
				events++
				op.Return = events
				history = append(history, op)
			}))
		}
		w.await(writers...)
	}
	return history
}

func (w *world) sendStateWrite(p *process, s *server, write stateWrite) (wasAccepted bool) {
	body := object{"state": nil}
	if write.drains {
		body = object{"state": "drain"}
	}
	path := fmt.Sprintf("/edsservice/listed/hosts/10.9.0.1:%d?keep=1", 80+write.endpoint)
	err := w.call(p, request{server: s, method: http.MethodPatch, path: path, body: body})
	if refusal, ok := errors.AsType[statusError](err); ok && refusal.code == http.StatusConflict {
		return false
	}
	w.must(err)
	return true
}
