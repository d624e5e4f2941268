package sim

import (
	"fmt"
	"strings"
	"time"

	"github.com/rollcall-fleet/rollcall/internal/joinclient"
)

var services = []string{"shop", "cart"}

// buildFleet creates the machines. Any six consecutive seeds cover every number of servers, with and without the CA.
func (w *world) buildFleet() {
	w.hasCA = w.seed%2 == 0
	for range 1 + w.seed%3 {
		w.addServer()
	}
	if w.plan.chance(0.4) {
		w.addApps(w.servers[0].machine, inContainer, inContainer)
	}
	w.addApps(w.addMachine("web-1", 11, joinclient.Upstream), inContainer, inContainer, throughAgent)
	w.addApps(w.addMachine("web-2", 12, joinclient.Upstream), withLibrary, withRegistrar, renewing, holding)
	w.addApps(w.addMachine("web-3", 13, joinclient.Upstream), throughConsul, throughConsul, registeredOnce)
	w.addEnvoy(true)
	w.addEnvoy(w.plan.chance(0.5))
	w.addOperator()
}

func (w *world) addServer() {
	number := len(w.servers) + 1
	m := w.addMachine(fmt.Sprint("eds-", number), number, joinclient.EDS)
	m.server = &server{machine: m, dataDir: w.newDataDir()}
	w.servers = append(w.servers, m.server)
}

func (w *world) addEnvoy(isDynamic bool) {
	number := len(w.envoys) + 1
	m := w.addMachine(fmt.Sprint("edge-", number), 20+number, joinclient.Envoy)
	m.envoy = &envoy{machine: m, isDynamic: isDynamic}
	w.envoys = append(w.envoys, m.envoy)
}

func (w *world) addOperator() {
	o := newOperator(w.addMachine("laptop", 31, joinclient.Operator))
	o.route = o.add(routeRecord())
	o.split = o.add(splitRecord())
	w.operator = o
}

// addApps gives a machine one application of each kind. They belong to the services in turn.
func (w *world) addApps(m *machine, kinds ...appKind) {
	for _, kind := range kinds {
		w.addSlot(&slot{machine: m, kind: kind, service: services[len(w.slots)%len(services)]})
	}
}

func (w *world) addSlot(s *slot) {
	m := s.machine
	m.slots = append(m.slots, s)
	w.slots = append(w.slots, s)
	m.hasAgent = m.hasAgent || s.kind == inContainer
}

func (w *world) startFleet() {
	for i, m := range w.machines {
		isFounder := i == 0
		if w.hasCA && !isFounder {
			w.join(m)
		}
		if w.hasCA && isFounder {
			w.startServer(m.server)
			w.sleep(5 * time.Second) // The server lets its own machine join.
		}
		w.boot(m, 0)
	}
}

func (w *world) describeFleet() string {
	var b strings.Builder
	fmt.Fprintf(&b, "EDS servers: %d, own CA: %t, containers on eds-1: %t",
		len(w.servers), w.hasCA, w.servers[0].machine.hasAgent)
	for _, s := range filter(w.slots, func(s *slot) bool { return s.release != "" }) {
		fmt.Fprintf(&b, "\n  %s has version %s", s.app, s.release)
		if s.kind == inContainer {
			fmt.Fprintf(&b, ", and is named %s", s.fullName())
		}
	}
	for _, r := range filter(w.operator.records, func(r *record) bool { return r.settled != absent }) {
		fmt.Fprintf(&b, "\n  before this round, %s was %s", r.name, r.settled)
	}
	return b.String()
}
