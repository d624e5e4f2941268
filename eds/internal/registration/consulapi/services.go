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

// finishWithin is how long the answer to a program that leaves waits until no client has a request there. Clients of Consul
// end once they have it.
const finishWithin = 5 * time.Second

// registerService registers a service, or changes it.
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
		a.opts.Store.WaitSaved(r.Context(), before.Addr) // it has moved, and ended there
	}
	return nil, a.admitted(r.Context(), d.Name, key)
}

// endpoint returns where a service is. A name is not looked up: it is that of the program's machine, as a loopback address is.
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

// enter registers a service. What is refused changes nothing: neither what its program has registered before, nor what another one has at
// its address.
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
	if _, _, err = a.ender(r, *was); err != nil { // its program has another port since it was started again
		return key, err
	}
	if key, err = a.keep(r, home, addr, rec, was); err != nil {
		return key, err
	}
	return key, a.end(r, *was)
}

// goOn has the checks of a service go on as they were, and those stay that another request has added, unless all are replaced. Of those
// that EDS servers do there is one, the latest.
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

// admitted returns an error if a service is refused the endpoint that it has registered.
func (a *Agent) admitted(ctx context.Context, service string, key probe.Key) error {
	watch := a.opts.Registered.Watch(service, key)
	defer watch.Close()
	watch.WaitDecided(ctx)
	if m, known := a.opts.Snapshot().Member(key.ID); known && m.Quarantine != "" {
		return problem.Errorf(http.StatusForbidden, "%s", m.Quarantine)
	}
	return nil
}

// ender returns the service of a registration and who sends a request, if that one may end it.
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

// end begins the end of a registration.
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

// deregisterService takes a service from clients, and answers once they have finished there.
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

// leave begins the end of a service. A report of its program that is under way does not bring it back.
func (a *Agent) leave(r *http.Request, home netip.Addr, id string) (probe.Key, error) {
	a.changing.Lock()
	defer a.changing.Unlock()
	was, _, known := a.opts.Store.Find(serviceName(home, id))
	if !known {
		return probe.Key{}, problem.Errorf(http.StatusNotFound, "Unknown service ID %.200q. Ensure that the service ID is passed, not the service name.", id)
	}
	return probe.Key{ID: was.ID, Addr: was.Addr}, a.end(r, was)
}

// maintain takes a service out of service for a while, or ends that.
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
