package sim

import (
	"strings"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/internal/joinclient"
)

// This file holds scenarios about drains.

// Envoy never reports the requests that it sent before it removed an endpoint, and no server sees this one's connections.
func TestDeregistrationJustAfterAPartitionWarnsOfUnseenRequests(t *testing.T) {
	for name, returnsFirst := range map[string]bool{"the endpoint is still out": false, "the endpoint has returned": true} {
		t.Run(name, func(t *testing.T) {
			playScenario(t, 1, []appKind{renewing, renewing, renewing, renewing}, func(w *world) {
				far := w.addMachine("web-2", 12, joinclient.Upstream)
				w.addApps(far, renewing)
				w.boot(far, 0)
				w.awaitRecovery()
				w.sleep(leaseTime) // The Envoy's reports become conclusive.
				e, a := w.envoys[0], far.slots[0].app
				a.isSteady = false
				w.spawn(func() { w.proxy(&call{target: a.target(), envoy: e, sentAt: time.Now(), workTime: maxWorkTime}) })
				repair := w.cutOff(w.servers[0], far)
				w.awaitRouting(e, a, false)
				repair()
				if returnsFirst {
					w.awaitRouting(e, a, true)
				}
				a.isStopping = true
				answer := w.sendDeregistration(a, a.registrant)
				if answer == nil || !answer.Acked || !strings.Contains(answer.Warning, "could not see") {
					t.Errorf("the answer is %+v, want an acknowledgement with a warning", answer)
				}
				w.endApp(a)
			})
		})
	}
}

func TestOrdinaryDeregistrationsGetNoWarning(t *testing.T) {
	for name, prepare := range map[string]func(w *world, a *app){
		"the endpoint is in service": func(*world, *app) {},
		"the Envoy has just restarted": func(w *world, a *app) {
			w.envoys[0].process.kill()
			w.startEnvoy(w.envoys[0])
			w.awaitRouting(w.envoys[0], a, true)
		},
		"an operator has just drained it": func(w *world, a *app) {
			w.setRecord(w.drainRecord(a.target()), drained, false)
			w.awaitRouting(w.envoys[0], a, false)
		},
		"a partition is long over": func(w *world, a *app) {
			a.isSteady = false
			repair := w.cutOff(w.servers[0], a.machine)
			w.awaitRouting(w.envoys[0], a, false)
			repair()
			w.sleep(time.Minute)
		},
	} {
		t.Run(name, func(t *testing.T) {
			playScenario(t, 1, []appKind{renewing, renewing, renewing, renewing}, func(w *world) {
				w.areCallersIdle = true
				far := w.addMachine("web-2", 12, joinclient.Upstream)
				w.addApps(far, renewing)
				w.boot(far, 0)
				w.awaitRecovery()
				w.sleep(leaseTime)
				prepare(w, far.slots[0].app)
				w.requireConfirmedDrain(far.slots[0].app)
			})
		})
	}
}

// The two servers disagree about the service's last endpoint, because only one of them has seen the upstream shut down.
func TestStatusReportsTheDrainThatEmptiesAServiceAfterAServerHasLostItsData(t *testing.T) {
	playScenario(t, 1, []appKind{inContainer, inContainer, withLibrary}, func(w *world) {
		w.addServer()
		w.boot(w.servers[1].machine, 0)
		w.awaitRecovery()
		container, upstream := w.slots[0].app, w.slots[2].app
		drain := w.drainRecord(container.target())
		w.setRecord(drain, drained, false)
		w.awaitRecovery()
		w.stopApp(upstream)
		w.slots[2].app = nil // Nothing starts it again.
		w.sleep(leaseTime)

		s := w.servers[0]
		s.process.kill()
		w.loseDisk(s)
		w.startServer(s)
		w.sleep(2 * afterServerStart)
		if v := w.findUnexplainedOutage(container.service, map[*record]string{drain: drained}); v != nil {
			w.report(*v)
		}
		w.setRecord(drain, absent, false)
	})
}

// awaitRouting waits until an Envoy does or does not send requests to an application.
func (w *world) awaitRouting(e *envoy, a *app, routes bool) {
	for deadline := time.Now().Add(recoveryLimit); e.routesTo(a.service, a.addr) != routes; w.sleep(10 * time.Millisecond) {
		if time.Now().After(deadline) {
			w.t.Errorf("whether %s routes to %s has not become %t", e, a, routes)
			return
		}
	}
}
