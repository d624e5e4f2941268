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
const finishWithin = 5 * time.Second

// registerService registers or updates a service.
func (a *Agent) registerService(r *http.Request) (any, error) {
	var d definition
	if err := readBody(r, &d); err != nil {
		return nil, err
	}
	rec, err := d.record()
	if err != nil {
		return nil, err
	}
	home, err := a.home(r)
	if err != nil {
		return nil, err
	}
	addr, err := a.endpoint(r, home, d)
	if err != nil {
		return nil, err
	}
	replace := r.URL.Query()["replace-existing-checks"]
	before, _, _ := a.opts.Store.Find(serviceName(home, rec.Service.ID))
	key, err := a.enter(r, home, addr, &rec, len(replace) > 0 && replace[0] != "false")
	if err != nil {
		return nil, err
	}
	if a.opts.Store.WaitSaved(r.Context(), addr); before.Addr != addr {
		// The service has moved, so its old registration has changed too.
		a.opts.Store.WaitSaved(r.Context(), before.Addr)
	}
	return nil, a.admitted(r.Context(), d.Name, key)
}

// endpointAddr returns the address of a service. Host names are not resolved. Like loopback addresses, they are taken
// to mean the caller's machine.
func (a *Agent) endpoint(r *http.Request, home netip.Addr, d definition) (netip.AddrPort, error) {
	ip, err := netip.ParseAddr(d.Address)
	if err != nil {
		ip = home
	}
	if ip.IsUnspecified() {
		return netip.AddrPort{}, problem.Errorf(http.StatusBadRequest, "Invalid service address")
	}
	return sender.ResolveEndpoint(r, netip.AddrPortFrom(ip.Unmap(), uint16(d.Port)), a.opts.Home, a.opts.Allow)
}

// register stores a service's registration, and ends its previous one if the address has changed. A rejected request
// changes nothing, neither the previous registration nor another one at the same address.
func (a *Agent) enter(r *http.Request, home netip.Addr, addr netip.AddrPort, rec *record, replace bool) (key probe.Key, err error) {
	a.changing.Lock()
	defer a.changing.Unlock()
	var was *regstore.Registration
	if reg, _, known := a.opts.Store.Find(serviceName(home, rec.Service.ID)); known {
		was = &reg
		old, err := recordOf(reg)
		if err != nil {
			return key, err
		}
		rec.goOn(old, replace)
	}
	by, err := a.registrar(r, rec.Service.Service, was)
	if err != nil {
		return key, err
	}
	if why := a.opts.Refuses(rec.Service.Service, by); why != "" {
		return key, problem.Errorf(http.StatusForbidden, "%s", why)
	}
	if was == nil || was.Addr == addr {
		return a.keep(r, home, addr, rec, was)
	}
	if _, _, err = a.ender(r, *was); err != nil { // The application has restarted on another port.
		return key, err
	}
	if key, err = a.keep(r, home, addr, rec, was); err != nil {
		return key, err
	}
	return key, a.end(r, *was)
}

// carryOver copies the maintenance mode and check statuses from the service's previous record. Unless replace is set,
// it also keeps checks that the new definition omits, except that a new HTTP or TCP check replaces the old one.
func (r *record) goOn(old record, replace bool) {
	r.Maintenance = old.Maintenance
	asked := slices.ContainsFunc(r.Checks, check.asks)
	for _, c := range old.Checks {
		if i := slices.IndexFunc(r.Checks, func(o check) bool { return o.ID == c.ID }); i >= 0 {
			r.Checks[i].Status, r.Checks[i].Output = c.Status, c.Output
		} else if !replace && !(asked && c.asks()) {
			r.Checks = append(r.Checks, c)
		}
	}
}

// checkAdmitted waits for the registry's decision, and returns an error if it rejected the endpoint.
func (a *Agent) admitted(ctx context.Context, service string, key probe.Key) error {
	watch := a.opts.Registered.Watch(service, key)
	defer watch.Close()
	watch.WaitDecided(ctx)
	if m, known := a.opts.Snapshot().Member(key.ID); known && m.Quarantine != "" {
		return problem.Errorf(http.StatusForbidden, "%s", m.Quarantine)
	}
	return nil
}

// authorizeDeregister checks that the caller may end a registration, and returns its service and the caller's identity.
func (a *Agent) ender(r *http.Request, was regstore.Registration) (service string, by sender.Registrar, err error) {
	m, err := was.Member()
	if err != nil {
		return "", by, err
	}
	if by, err = sender.RegistrarOf(r, m.Service, a.opts.Home); err != nil {
		return "", by, err
	}
	if err := was.CheckDeregister(by.DeregisterAs()); err != nil {
		return "", by, problem.Errorf(http.StatusForbidden, "%v", err)
	}
	return m.Service, by, nil
}

// deregister starts draining a registration on behalf of the caller.
func (a *Agent) end(r *http.Request, was regstore.Registration) error {
	service, by, err := a.ender(r, was)
	if err != nil {
		return err
	}
	if _, _, err = a.opts.Registered.Deregister(service, was.Addr, by); err != nil {
		return problem.Errorf(http.StatusForbidden, "%v", err)
	}
	return nil
}

// deregisterService deregisters a service, and responds once clients have finished their requests to it.
func (a *Agent) deregisterService(r *http.Request) (any, error) {
	home, err := a.home(r)
	if err != nil {
		return nil, err
	}
	key, err := a.leave(r, home, r.PathValue("id"))
	if err != nil {
		return nil, err
	}
	a.opts.Store.WaitSaved(r.Context(), key.Addr)
	ctx, cancel := context.WithTimeout(r.Context(), finishWithin)
	defer cancel()
	a.opts.Registered.WaitDrained(ctx, key)
	return nil, nil
}

// deregisterByID starts draining a service. It holds mu so that a concurrent check update cannot register the service
// again.
func (a *Agent) leave(r *http.Request, home netip.Addr, id string) (probe.Key, error) {
	a.changing.Lock()
	defer a.changing.Unlock()
	was, _, known := a.opts.Store.Find(serviceName(home, id))
	if !known {
		return probe.Key{}, problem.Errorf(http.StatusNotFound, "Unknown service ID %.200q. Ensure that the service ID is passed, not the service name.", id)
	}
	return probe.Key{ID: was.ID, Addr: was.Addr}, a.end(r, was)
}

// setMaintenance turns a service's maintenance mode on or off. A service in maintenance gets no traffic.
func (a *Agent) maintain(r *http.Request) (any, error) {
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
	home, err := a.home(r)
	if err != nil {
		return nil, err
	}
	unknown := problem.Errorf(http.StatusNotFound, "No service registered with ID %.200q", id)
	return nil, a.changeOnDisk(r, home, serviceName(home, id), unknown, func(rec *record) error {
		rec.Maintenance = nil
		if enable {
			rec.Maintenance = new(sanitize.Clip(query.Get("reason"), maxOutput))
		}
		return nil
	})
}
