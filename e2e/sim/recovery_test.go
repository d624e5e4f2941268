package sim

import (
	"fmt"
	"net/netip"
	"slices"
	"time"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/internal/testutil/simnet"
)

// awaitRecovery starts the applications that are missing, and waits until the fleet has converged and says so.
func (w *world) awaitRecovery() {
	for _, s := range w.slots {
		w.startApp(s, s.machine.lowestFreePort())
	}
	w.sleep(simnet.MaxRetransmitDelay) // A request whose sender has given up can arrive until then.
	began := time.Now()
	for !w.hasStopped {
		values, difference := w.findDifference()
		switch {
		case difference == nil:
			w.tracef("RECOVERED")
			w.settle(values)
			return
		case time.Since(began) > recoveryLimit:
			w.report(*difference)
			w.hasStopped = true // The next round could not tell its own violations from this one.
		default:
			w.confirmLoss(difference.problem.Kind)
			w.giveUpLostRoutes()
		}
		w.sleep(max(time.Second, time.Since(began)/10))
	}
}

// settle makes the converged state the starting point of the next round.
func (w *world) settle(values map[*record]string) {
	w.settleCanary(values)
	everywhere := write{holders: w.servers, at: time.Now()}
	for _, r := range w.operator.records {
		r.settled = values[r]
		r.possible = []string{r.settled}
		r.write = everywhere
		r.isWritten = false
	}
	for _, s := range w.slots {
		s.app.isSteady = !s.machine.isRevoked
		s.app.write = everywhere
		for _, a := range s.retired {
			w.endApp(a)
		}
		s.retired = nil
	}
}

// readRecords returns the values of the operator's records at a server.
func (w *world) readRecords(s *server) (map[*record]string, error) {
	var answer struct {
		Overrides []client.Override `json:"overrides"`
	}
	if err := w.ask(s, "/overrides", &answer); err != nil {
		return nil, err
	}
	values := make(map[*record]string)
	for _, r := range w.operator.records {
		values[r] = absent
		for _, o := range answer.Overrides {
			if value, isMatch := r.read(o); isMatch {
				values[r] = value
			}
		}
	}
	return values, nil
}

// readServed returns the addresses that a server has in service for a service.
func (w *world) readServed(s *server, service string) (served []netip.AddrPort, err error) {
	var answer client.Service
	err = w.ask(s, "/edsservice/"+service, &answer)
	for _, host := range answer.Hosts {
		if host.Served {
			served = append(served, netip.AddrPortFrom(host.IPAddress, host.Port))
		}
	}
	return served, err
}

// compareEndpoints returns a violation if the addresses that someone has for a service are not those that should get
// its requests.
func (w *world) compareEndpoints(who, service string, has []netip.AddrPort, values map[*record]string) *violation {
	var wanted []netip.AddrPort
	candidates := w.candidates(service, values)
	c := w.canaryIn(values, service)
	pinned, isPinned := w.pinIn(values, service)
	for _, a := range candidates {
		// A pin keeps a renamed container only until that registers anew.
		isOptional := isPinned && slices.Contains(a.formerNames, pinned)
		isOutsidePin := isPinned && a.fullName() != pinned && !isOptional
		if isOutsidePin || (c != nil && !c.serves(a, candidates)) {
			continue
		}
		wanted = append(wanted, a.addr)
		if !slices.Contains(has, a.addr) && !isOptional {
			return &violation{invariant: invariantFor(a), app: a, text: fmt.Sprintf("%s lacks %s", who, a)}
		}
	}
	for _, addr := range has {
		if !slices.Contains(wanted, addr) {
			a := w.latestAppAt(target{service, addr})
			return &violation{invariant: invariantFor(a), app: a, text: fmt.Sprintf("%s still has %s", who, a)}
		}
	}
	return nil
}

// healthyApps returns the applications that are meant to run for a service, except on revoked machines.
func (w *world) healthyApps(service string) (apps []*app) {
	for _, s := range w.slotsOf(service) {
		if !s.machine.isRevoked && s.app != nil {
			apps = append(apps, s.app)
		}
	}
	return apps
}

// candidates returns the healthy applications that are not drained, given the values of the operator's records.
func (w *world) candidates(service string, values map[*record]string) []*app {
	return filter(w.healthyApps(service), func(a *app) bool {
		return !slices.ContainsFunc(w.drainsOf(a), func(r *record) bool { return values[r] == drained })
	})
}

// invariantFor tells a lost request from other reasons why an application is or is not in service.
func invariantFor(a *app) *invariant {
	dependsOnOneRequest := a.isRunning() && (a.kind == registeredOnce || a.isStopping)
	if dependsOnOneRequest && !a.machine.isRevoked {
		return writesAreKept
	}
	return fleetConverges
}

func (w *world) latestAppAt(t target) *app {
	for _, a := range slices.Backward(w.apps) {
		if a.target() == t {
			return a
		}
	}
	return nil
}
