package consulapi

import (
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
	"github.com/rollcall-fleet/rollcall/internal/util/sanitize"
)

// drainTimeout is how long a deregistration waits for requests in flight before it responds. Consul clients exit as
// soon as they have the response.
const drainTimeout = 5 * time.Second

// registerService registers or updates a service.
func (a *Agent) registerService(r *http.Request) (any, error) {
	var d serviceDefinition
	if err := readBody(r, &d); err != nil {
		return nil, err
	}
	rec, err := d.toRecord()
	if err != nil {
		return nil, err
	}
	machine, err := a.callerAddr(r)
	if err != nil {
		return nil, err
	}
	addr, err := a.endpointAddr(r, machine, d)
	if err != nil {
		return nil, err
	}
	replace := r.URL.Query()["replace-existing-checks"]
	before, _, _ := a.opts.Store.Find(serviceLeaseName(machine, rec.Service.ID))
	key, err := a.register(r, machine, addr, &rec, len(replace) > 0 && replace[0] != "false")
	if err != nil {
		return nil, err
	}
	if before.Addr != addr {
		// The service has moved, so its old registration has changed too.
		a.opts.Store.WaitSaved(r.Context(), before.Addr)
	}
	return nil, a.checkAdmitted(r.Context(), d.Name, key)
}

// endpointAddr returns the address of a service. Host names are not resolved. Like loopback addresses, they are taken
// to mean the caller's machine.
func (a *Agent) endpointAddr(r *http.Request, machine netip.Addr, d serviceDefinition) (netip.AddrPort, error) {
	ip, err := netip.ParseAddr(d.Address)
	if err != nil {
		ip = machine
	}
	if ip.IsUnspecified() {
		return netip.AddrPort{}, problem.Errorf(http.StatusBadRequest, "Invalid service address")
	}
	return sender.ResolveEndpoint(r, netip.AddrPortFrom(ip.Unmap(), uint16(d.Port)), a.opts.LocalAddr, a.opts.Allow)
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
	var prev *regstore.Registration
	if reg, _, known := a.opts.Store.Find(serviceLeaseName(machine, rec.Service.ID)); known {
		prev = &reg
		old, err := recordOf(reg)
		if err != nil {
			return key, err
		}
		rec.carryOver(old, replaceChecks)
	}
	by, err := a.registrar(r, rec.Service.Service, prev)
	if err != nil {
		return key, err
	}
	if why := a.opts.DenyReason(rec.Service.Service, by); why != "" {
		return key, problem.Errorf(http.StatusForbidden, "%s", why)
	}
	if prev == nil || prev.Addr == addr {
		return a.store(r, machine, addr, rec, prev)
	}
	if _, _, err = a.authorizeDeregister(r, *prev); err != nil { // The application has restarted on another port.
		return key, err
	}
	if key, err = a.store(r, machine, addr, rec, prev); err != nil {
		return key, err
	}
	return key, a.deregister(r, *prev)
}

// carryOver copies the maintenance mode and check statuses from the service's previous record. Unless replace is set,
// it also keeps checks that the new definition omits, except that a new HTTP or TCP check replaces the old one.
func (r *record) carryOver(old record, replace bool) {
	r.Maintenance = old.Maintenance
	probed := slices.ContainsFunc(r.Checks, check.isProbed)
	for _, c := range old.Checks {
		if i := slices.IndexFunc(r.Checks, func(o check) bool { return o.ID == c.ID }); i >= 0 {
			r.Checks[i].Status, r.Checks[i].Output = c.Status, c.Output
		} else if !replace && !(probed && c.isProbed()) {
			r.Checks = append(r.Checks, c)
		}
	}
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
	key, err := a.deregisterByID(r, machine, r.PathValue("id"))
	if err != nil {
		return nil, err
	}
	a.opts.Store.WaitSaved(r.Context(), key.Addr)
	ctx, cancel := context.WithTimeout(r.Context(), drainTimeout)
	defer cancel()
	a.opts.Tracker.WaitDrained(ctx, key)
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
	return nil, a.updateDurably(r, machine, serviceLeaseName(machine, id), errNotFound, func(rec *record) error {
		rec.Maintenance = nil
		if enable {
			rec.Maintenance = new(sanitize.Clip(query.Get("reason"), maxOutputBytes))
		}
		return nil
	})
}
