// Package consulapi is the half of Consul's API by which programs register: at an agent on their machine, as they believe. A
// service becomes a registration, which all EDS servers keep. What its program said of it, and the ids by which it speaks of
// it, are the note and the names of that.
//
// A program that registers once is served for as long as its port answers, also after an outage. One with a TTL is late
// when it is silent for longer, which alone takes it out of no service.
//
// It was tried with Consul's Go package 1.34, py-consul 1.8, consul 2.0 for Node.js, Spring Cloud Consul 4.3, and Consul's
// command.
package consulapi

import (
	"context"
	"encoding/json"
	"errors"
	"log/slog"
	"net/http"
	"net/netip"
	"strings"
	"sync"

	"github.com/google/uuid"

	"github.com/rollcall-fleet/rollcall/eds/internal/probe"
	"github.com/rollcall-fleet/rollcall/eds/internal/registration/lifecycle"
	"github.com/rollcall-fleet/rollcall/eds/internal/registration/regstore"
	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
	"github.com/rollcall-fleet/rollcall/eds/internal/web/problem"
	"github.com/rollcall-fleet/rollcall/eds/internal/web/sender"
	"github.com/rollcall-fleet/rollcall/fleet"
)

// Store has the registrations.
type Store interface {
	Put(c regstore.Request) (uuid.UUID, regstore.LeaseTerms, error)
	WaitSaved(ctx context.Context, addr netip.AddrPort)
	Deregister(service string, addr netip.AddrPort, by string) (was regstore.Registration, known bool, err error)
	MarkLeft(endpoint probe.Key)
	Find(name string) (regstore.Registration, *fleet.Member, bool)
	List(prefix string) []regstore.Registration
	Name(endpoint probe.Key) string
}

// Options are the parts of an Agent.
type Options struct {
	Self       uuid.UUID
	Snapshot   func() *registry.Snapshot
	Store      Store
	Registered *lifecycle.Tracker
	Refuses    func(service string, by fleet.Registered) string // why it may not be registered in this name; "": it may
	Allow      []netip.Prefix                                   // where endpoints may be that another machine registers
	Home       netip.Addr                                       // of this machine: clients that come over loopback are there
	Logger     *slog.Logger
}

// Agent answers the paths of Consul's agent. Its methods may be called from any goroutine.
type Agent struct {
	http.Handler
	opts     Options
	changing sync.Mutex // a registration is read, changed and written again
}

// New returns an Agent.
func New(opts Options) *Agent {
	a := &Agent{opts: opts}
	mux := http.NewServeMux()
	on := func(method, path string, h handler) { mux.Handle(path, answered(method, h)) }
	on(http.MethodPut, "/v1/agent/service/register", a.registerService)
	on(http.MethodPut, "/v1/agent/service/deregister/{id...}", a.deregisterService)
	on(http.MethodPut, "/v1/agent/service/maintenance/{id...}", a.maintain)
	on(http.MethodPut, "/v1/agent/check/register", a.registerCheck)
	on(http.MethodPut, "/v1/agent/check/deregister/{id...}", a.deregisterCheck)
	on(http.MethodPut, "/v1/agent/check/pass/{id...}", a.report(passing))
	on(http.MethodPut, "/v1/agent/check/warn/{id...}", a.report(warning))
	on(http.MethodPut, "/v1/agent/check/fail/{id...}", a.report(critical))
	on(http.MethodPut, "/v1/agent/check/update/{id...}", a.updateCheck)
	on(http.MethodGet, "/v1/agent/services", a.services)
	on(http.MethodGet, "/v1/agent/service/{id...}", a.service)
	on(http.MethodGet, "/v1/agent/checks", a.checks)
	a.Handler = mux
	return a
}

// handler answers a request of a program that is at home; nil is an empty answer.
type handler func(r *http.Request) (any, error)

// answered answers as Consul does: errors are text.
func answered(method string, h handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var v any
		err := error(problem.Errorf(http.StatusMethodNotAllowed, "method %s not allowed", r.Method))
		if r.Method == method {
			v, err = h(r)
		} else {
			w.Header().Set("Allow", method)
		}
		if err != nil {
			refuse(w, err)
			return
		}
		if v == nil {
			return
		}
		w.Header().Set("Content-Type", "application/json")
		encode := json.NewEncoder(w)
		encode.SetEscapeHTML(false)
		_ = encode.Encode(v) // fails only when the client has left
	})
}

func refuse(w http.ResponseWriter, err error) {
	status, text := http.StatusBadRequest, err.Error()
	if p, ok := errors.AsType[*problem.Problem](err); ok {
		status, text = p.Status, p.Detail
	}
	if status == http.StatusForbidden {
		text = "Permission denied: " + text
	}
	w.Header().Set("Content-Type", "text/plain; charset=utf-8")
	w.WriteHeader(status)
	_, _ = w.Write([]byte(text))
}

// home returns the IP address at which a program counts as being: its ids are those of that machine.
func (a *Agent) home(r *http.Request) (netip.Addr, error) {
	from, err := sender.Address(r)
	return sender.ExternalAddr(from, a.opts.Home), err
}

// registrar returns in whose name a request registers a service. An operator does so in that of who has registered it before.
func (a *Agent) registrar(r *http.Request, service string, was *regstore.Registration) (fleet.Registered, error) {
	by, err := sender.RegistrarOf(r, service, a.opts.Home)
	if was != nil && by.Operator {
		return fleet.Registered{By: was.By, Named: was.Named}, err
	}
	return by.Registered, err
}

// keep registers a service, or what has changed of it.
func (a *Agent) keep(r *http.Request, home netip.Addr, addr netip.AddrPort, rec *record, was *regstore.Registration) (key probe.Key, err error) {
	var c regstore.Request
	if c.By, err = a.registrar(r, rec.Service.Service, was); err != nil {
		return key, err
	}
	if c.Member, err = rec.member(addr); err != nil {
		return key, err
	}
	if c.Lease, err = rec.lease(home); err != nil {
		return key, err
	}
	id, _, err := a.opts.Store.Put(c)
	if _, taken := errors.AsType[regstore.TakenError](err); taken {
		return key, problem.Errorf(http.StatusForbidden, "%v", err)
	}
	if errors.Is(err, regstore.ErrFull) {
		return key, problem.Errorf(http.StatusInternalServerError, "%v", err)
	}
	if err == nil && (was == nil || was.ID != id) {
		a.opts.Logger.Info("endpoint registered by a request", "service", c.Member.Service, "address", addr, "id", id, "consul", rec.Service.ID, "actor", c.By.By, "remote", r.RemoteAddr)
	}
	return probe.Key{ID: id, Addr: addr}, err
}

// change changes what is kept of the service that has a name, which is not found otherwise.
func (a *Agent) change(r *http.Request, home netip.Addr, name string, unknown error, edit func(*record) error) (key probe.Key, err error) {
	a.changing.Lock()
	defer a.changing.Unlock()
	was, _, known := a.opts.Store.Find(name)
	if !known {
		return key, unknown
	}
	rec, err := recordOf(was)
	if err == nil {
		err = edit(&rec)
	}
	if err != nil {
		return key, err
	}
	return a.keep(r, home, was.Addr, &rec, &was)
}

// changeOnDisk is change for what a program says once: it has its answer when a crash would not undo that.
func (a *Agent) changeOnDisk(r *http.Request, home netip.Addr, name string, unknown error, edit func(*record) error) error {
	key, err := a.change(r, home, name, unknown, edit)
	if err == nil {
		a.opts.Store.WaitSaved(r.Context(), key.Addr)
	}
	return err
}

// ServiceID returns the id by which the program of an endpoint speaks of it; "" if it has given none.
func (a *Agent) ServiceID(endpoint probe.Key) string {
	_, id, _ := strings.Cut(a.opts.Store.Name(endpoint), " service ")
	return id
}
