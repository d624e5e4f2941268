package consulapi

import (
	"cmp"
	"context"
	"net/http"
	"net/netip"
	"slices"
	"strconv"
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/probe"
	"github.com/rollcall-fleet/rollcall/eds/internal/registration/regstore"
	"github.com/rollcall-fleet/rollcall/eds/internal/web/problem"
	"github.com/rollcall-fleet/rollcall/eds/internal/web/sender"
	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/util/sanitize"
)

// drainTimeout is how long a deregistration waits for requests in flight before it responds. Consul clients exit as
// soon as they have the response. It need not exceed lifecycle.UnobservedGracePeriod, because the server completes a
// drain that the request has given up on.
const drainTimeout = 5 * time.Second

// registerService registers or updates a service.
func (a *Agent) registerService(r *http.Request) (any, error) {
	machine, err := a.callerAddr(r)
	if err != nil {
		return nil, err
	}
	var d serviceDefinition
	var partial struct{ Name string }
	err = readBody(r, &d, &partial)
	if err == nil {
		err = a.addService(r, machine, d)
	}
	a.recordOutcome(cmp.Or(d.Name, partial.Name), machine, err)
	return nil, err
}

// recordOutcome makes a rejected registration visible to operators, and withdraws the report after a success.
func (a *Agent) recordOutcome(service string, machine netip.Addr, err error) {
	if err == nil {
		a.opts.Incidents.RecordSuccess(service, machine)
		return
	}
	_, reason := describeError(err)
	a.opts.Incidents.RecordRejection(service, machine, reason)
}

func (a *Agent) addService(r *http.Request, machine netip.Addr, d serviceDefinition) error {
	rec, err := d.toRecord()
	if err != nil {
		return err
	}
	addr, err := a.endpointAddr(r, machine, rec.Service)
	if err != nil {
		return err
	}
	markLoopbackChecks(r, machine, addr, rec.Checks)
	replace := r.URL.Query()["replace-existing-checks"]
	before, _, _ := a.opts.Store.Find(serviceLeaseName(machine, rec.Service.ID))
	displaced := a.runningService(addr)
	key, err := a.register(r, machine, addr, &rec, len(replace) > 0 && replace[0] != "false")
	if err != nil {
		return err
	}
	a.warnMisspelledSettings(rec.Service)
	a.warnJoinedHeaders(rec.Service)
	if displaced != "" && displaced != d.Name {
		a.opts.Incidents.RecordReplacement(displaced, d.Name, addr)
	}
	if before.Addr != addr {
		// The service has moved, so its old registration has changed too.
		a.opts.Store.WaitSaved(r.Context(), before.Addr)
	}
	return a.checkAdmitted(r.Context(), d.Name, key)
}

// runningService returns the service that is registered at addr, or "" if there is none or it shows no sign of life.
func (a *Agent) runningService(addr netip.AddrPort) string {
	_, member, known := a.opts.Store.Lookup(addr)
	if !known || member.Liveness != fleet.Alive || member.Endpoint.Health == fleet.Draining {
		return ""
	}
	if ep := endpointOf(a.opts.Snapshot(), member.Service, probe.KeyOf(member)); ep != nil && isUnreachable(ep) {
		return ""
	}
	return member.Service
}

// register stores a service's registration, and ends its previous one if the address has changed. A rejected request
// changes nothing, neither the previous registration nor another one at the same address. replaceChecks drops the
// previous checks that rec does not have.
func (a *Agent) register(
	r *http.Request,
	machine netip.Addr,
	addr netip.AddrPort,
	rec *record,
	replaceChecks bool,
) (key probe.Key, err error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	e := &edit{record: rec, renewed: slices.Clone(rec.Checks), registers: true}
	if reg, member, known := a.opts.Store.Find(serviceLeaseName(machine, rec.Service.ID)); known {
		old, err := a.beginEdit(reg, member)
		if err != nil {
			return key, err
		}
		a.expireOverdue(machine, &reg, old.Checks)
		e.prev = &reg
		e.before = old.before
		e.stated = old.stated
		rec.carryOver(*old.record, replaceChecks, reg.Addr != addr)
	}
	if err := a.authorizeChecks(r, addr, rec.Checks); err != nil { // This includes the checks that were carried over.
		return key, err
	}
	e.stated = append(e.stated, partService, partChecks)
	by, err := a.registrar(r, rec.Service.Service, e.prev)
	if err != nil {
		return key, err
	}
	if why := a.opts.DenyReason(rec.Service.Service, by); why != "" {
		return key, problem.Errorf(http.StatusForbidden, "%s", why)
	}
	if e.prev == nil || e.prev.Addr == addr {
		return a.store(r, machine, addr, e)
	}
	if _, _, err = a.authorizeDeregister(r, *e.prev); err != nil { // The application has restarted on another port.
		return key, err
	}
	if key, err = a.store(r, machine, addr, e); err != nil {
		return key, err
	}
	return key, a.deregister(r, *e.prev)
}

// expireOverdue makes TTL checks critical if their updates have stopped, even if the network may be the cause. It is
// called when checks are registered again. That suggests a new process, which must not inherit a passing status from
// the old one.
func (a *Agent) expireOverdue(machine netip.Addr, prev *regstore.Registration, checks []check) {
	isTrackedHere := a.receivesUpdates(probe.Key{ID: prev.ID, Addr: prev.Addr})
	for i, c := range checks {
		if c.isProbed() || c.Status == critical {
			continue
		}
		isLeaseOver := prev.State != regstore.Renewed
		if isLeaseOver || (isTrackedHere && a.ttls.isOverdue(machine, c.ID, time.Now())) {
			checks[i].expire()
		}
	}
}

// carryOver copies the maintenance mode and the checks from old, the service's previous record, into the new definition
// r. For each old check, the first row that matches applies:
//
//	The old check                                      Result
//	is in r too, is probed, and the service has moved  It starts afresh, because its result was for another address.
//	is in r too                                        It keeps its status.
//	is not in r, and replace is set                    It is dropped.
//	is probed and came with the old definition         It is dropped if r has a probed check of its own.
//	is any other check                                 It is kept.
func (r *record) carryOver(old record, replace, moved bool) {
	r.Maintenance = old.Maintenance
	hasProbed := slices.ContainsFunc(r.Checks, check.isProbed)
	for _, c := range old.Checks {
		isSuperseded := hasProbed && c.isProbed() && !c.Separate
		switch i := r.checkIndex(c.ID); {
		case i >= 0 && moved && c.isProbed():
		case i >= 0:
			r.Checks[i].inheritStatus(c)
		case !replace && !isSuperseded:
			r.Checks = append(r.Checks, c)
		}
	}
}

func (c *check) inheritStatus(old check) {
	c.Status = old.Status
	c.Output = old.Output
	c.Hanging = old.Hanging && c.isProbed()
}

// checkAdmitted waits for the disk and the registry's decision, and returns an error if the endpoint was rejected.
func (a *Agent) checkAdmitted(ctx context.Context, service string, key probe.Key) error {
	_, watch := a.opts.RegistrationService.WaitDecided(ctx, service, key)
	watch.Close()
	if m, known := a.opts.Snapshot().Member(key.ID); known && m.Quarantine != "" {
		return problem.Errorf(http.StatusForbidden, "%s", m.Quarantine)
	}
	return nil
}

// authorizeDeregister checks that the caller may end a registration, and returns its service and the caller's identity.
func (a *Agent) authorizeDeregister(
	r *http.Request,
	prev regstore.Registration,
) (service string, by sender.Registrar, err error) {
	m, err := prev.Member()
	if err != nil {
		return "", by, err
	}
	if by, err = sender.RegistrarOf(r, m.Service, a.opts.LocalAddr); err != nil {
		return "", by, err
	}
	if err := prev.CheckDeregister(by.DeregisterAs()); err != nil {
		return "", by, problem.Errorf(http.StatusForbidden, "%v", err)
	}
	return m.Service, by, nil
}

// deregister starts draining a registration on behalf of the caller.
func (a *Agent) deregister(r *http.Request, prev regstore.Registration) error {
	service, by, err := a.authorizeDeregister(r, prev)
	if err != nil {
		return err
	}
	if _, _, err = a.opts.Tracker.Deregister(service, prev.Addr, by); err != nil {
		return problem.Errorf(http.StatusForbidden, "%v", err)
	}
	return nil
}

// deregisterService deregisters a service, and responds once clients have finished their requests to it.
func (a *Agent) deregisterService(r *http.Request) (any, error) {
	machine, err := a.callerAddr(r)
	if err != nil {
		return nil, err
	}
	a.awaitName(r.Context(), serviceLeaseName(machine, r.PathValue("id")))
	key, err := a.deregisterByID(r, machine, r.PathValue("id"))
	if err != nil {
		return nil, err
	}
	a.opts.Store.WaitSaved(r.Context(), key.Addr)
	ctx, cancel := context.WithTimeout(r.Context(), drainTimeout)
	defer cancel()
	if status := a.opts.Tracker.WaitDrained(ctx, key); !status.Drained && status.Behind != "" {
		// Consul's response has no body that could say so.
		a.throttledLogger.Warn("drain incomplete", "address", key.Addr, "behind", status.Behind)
	}
	return nil, nil
}

// deregisterByID starts draining a service. It holds mu so that a concurrent check update cannot register the service
// again.
func (a *Agent) deregisterByID(r *http.Request, machine netip.Addr, id string) (probe.Key, error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	prev, _, known := a.opts.Store.Find(serviceLeaseName(machine, id))
	if !known {
		return probe.Key{}, problem.Errorf(http.StatusNotFound,
			"Unknown service ID %.200q. Ensure that the service ID is passed, not the service name.", id)
	}
	return probe.Key{ID: prev.ID, Addr: prev.Addr}, a.deregister(r, prev)
}

// setMaintenance turns a service's maintenance mode on or off. A service in maintenance gets no traffic.
func (a *Agent) setMaintenance(r *http.Request) (any, error) {
	id, query := r.PathValue("id"), r.URL.Query()
	enable, err := strconv.ParseBool(query.Get("enable"))
	switch {
	case id == "":
		return nil, problem.Errorf(http.StatusBadRequest, "Missing service ID")
	case !query.Has("enable"):
		return nil, problem.Errorf(http.StatusBadRequest, "Missing value for enable")
	case err != nil:
		return nil, problem.Errorf(http.StatusBadRequest, "Invalid value for enable: %.60q", query.Get("enable"))
	}
	machine, err := a.callerAddr(r)
	if err != nil {
		return nil, err
	}
	errNotFound := problem.Errorf(http.StatusNotFound, "No service registered with ID %.200q", id)
	return nil, a.updateDurably(r, machine, serviceLeaseName(machine, id), errNotFound, func(e *edit) error {
		e.Maintenance = nil
		e.stated = append(e.stated, partMaintenance)
		if enable {
			e.Maintenance = new(sanitize.Clip(query.Get("reason"), maxOutputBytes))
		}
		return nil
	})
}
