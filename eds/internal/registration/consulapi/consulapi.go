// Package consulapi implements the registration half of Consul's agent API, so that applications can treat an EDS
// server as their local Consul agent. Each Consul service becomes a registration in regstore, which is replicated to
// all EDS servers. The service's definition and check results are stored in the lease's note, and its service and check
// IDs are the lease's names.
//
// A service without a TTL check is served whenever its port responds, even after an outage. A service with a TTL check
// becomes overdue when the TTL expires, but that alone does not take it out of service.
//
// The API was tested with Consul's Go package 1.34, py-consul 1.8, consul 2.0 for Node.js, Spring Cloud Consul 4.3 and
// Consul's CLI.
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
	"github.com/rollcall-fleet/rollcall/eds/internal/registration"
	"github.com/rollcall-fleet/rollcall/eds/internal/registration/lifecycle"
	"github.com/rollcall-fleet/rollcall/eds/internal/registration/regstore"
	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
	"github.com/rollcall-fleet/rollcall/eds/internal/web/problem"
	"github.com/rollcall-fleet/rollcall/eds/internal/web/sender"
	"github.com/rollcall-fleet/rollcall/fleet"
)

// Store is the part of regstore.Store that an Agent uses.
type Store interface {
	WaitSaved(ctx context.Context, addr netip.AddrPort)
	Deregister(service string, addr netip.AddrPort, by string) (was regstore.Registration, known bool, err error)
	MarkLeft(endpoint probe.Key)
	Find(name string) (regstore.Registration, *fleet.Member, bool)
	List(prefix string) []regstore.Registration
	Name(endpoint probe.Key) string
}

// Options are the dependencies of an Agent.
type Options struct {
	Self                uuid.UUID
	Snapshot            func() *registry.Snapshot
	Store               Store
	Tracker             *lifecycle.Tracker
	RegistrationService *registration.Service
	// Returns why the registrar may not register the service, or "" if it may.
	DenyReason func(service string, by fleet.Registered) string
	// Networks in which a caller may register addresses other than its own.
	Allow []netip.Prefix
	// This machine's IP address, used for callers that connect over loopback.
	LocalAddr netip.Addr
	Logger    *slog.Logger
}

// Agent serves the HTTP routes of a Consul agent, and is unrelated to rollcall's own agents. It is safe for concurrent
// use.
type Agent struct {
	http.Handler
	opts Options
	mu   sync.Mutex // Serializes read-modify-write updates of registrations.
}

// New returns an Agent.
func New(opts Options) *Agent {
	a := &Agent{opts: opts}
	mux := http.NewServeMux()
	on := func(method, path string, h handler) { mux.Handle(path, consulHandler(method, h)) }
	on(http.MethodPut, "/v1/agent/service/register", a.registerService)
	on(http.MethodPut, "/v1/agent/service/deregister/{id...}", a.deregisterService)
	on(http.MethodPut, "/v1/agent/service/maintenance/{id...}", a.setMaintenance)
	on(http.MethodPut, "/v1/agent/check/register", a.registerCheck)
	on(http.MethodPut, "/v1/agent/check/deregister/{id...}", a.deregisterCheck)
	on(http.MethodPut, "/v1/agent/check/pass/{id...}", a.statusHandler(passing))
	on(http.MethodPut, "/v1/agent/check/warn/{id...}", a.statusHandler(warning))
	on(http.MethodPut, "/v1/agent/check/fail/{id...}", a.statusHandler(critical))
	on(http.MethodPut, "/v1/agent/check/update/{id...}", a.updateCheck)
	on(http.MethodGet, "/v1/agent/services", a.listServices)
	on(http.MethodGet, "/v1/agent/service/{id...}", a.getService)
	on(http.MethodGet, "/v1/agent/checks", a.listChecks)
	a.Handler = mux
	return a
}

// handler handles a request and returns the value to encode as JSON, or nil for an empty response.
type handler func(r *http.Request) (any, error)

// consulHandler adapts h to an http.Handler that responds like Consul, with JSON results and plain-text errors.
func consulHandler(method string, h handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var v any
		err := error(problem.Errorf(http.StatusMethodNotAllowed, "method %s not allowed", r.Method))
		if r.Method == method {
			v, err = h(r)
		} else {
			w.Header().Set("Allow", method)
		}
		if err != nil {
			writeError(w, err)
			return
		}
		if v == nil {
			return
		}
		w.Header().Set("Content-Type", "application/json")
		encode := json.NewEncoder(w)
		encode.SetEscapeHTML(false)
		_ = encode.Encode(v) // This fails only if the client has disconnected.
	})
}

func writeError(w http.ResponseWriter, err error) {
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

// callerAddr returns the IP address of the caller's machine. Service and check IDs are scoped to that address.
func (a *Agent) callerAddr(r *http.Request) (netip.Addr, error) {
	from, err := sender.Address(r)
	return sender.ExternalAddr(from, a.opts.LocalAddr), err
}

// registrar returns on whose behalf a request registers a service. If an operator updates a registration, its original
// registrar is kept.
func (a *Agent) registrar(r *http.Request, service string, prev *regstore.Registration) (fleet.Registered, error) {
	by, err := sender.RegistrarOf(r, service, a.opts.LocalAddr)
	if prev != nil && by.Operator {
		return fleet.Registered{By: prev.By, Named: prev.Named}, err
	}
	return by.Registered, err
}

// store creates or updates the registration for rec.
func (a *Agent) store(
	r *http.Request,
	machine netip.Addr,
	addr netip.AddrPort,
	rec *record,
	prev *regstore.Registration,
) (key probe.Key, err error) {
	var req regstore.Request
	if req.By, err = a.registrar(r, rec.Service.Service, prev); err != nil {
		return key, err
	}
	if req.Member, err = rec.toMember(addr); err != nil {
		return key, err
	}
	if req.Lease, err = rec.lease(machine); err != nil {
		return key, err
	}
	result, err := a.opts.RegistrationService.Put(req)
	if _, taken := errors.AsType[regstore.TakenError](err); taken {
		return key, problem.Errorf(http.StatusForbidden, "%v", err)
	}
	if errors.Is(err, regstore.ErrFull) {
		return key, problem.Errorf(http.StatusInternalServerError, "%v", err)
	}
	if err == nil && (prev == nil || prev.ID != result.Key.ID) {
		a.opts.Logger.Info("endpoint registered by a request", "service", req.Member.Service,
			"address", addr, "id", result.Key.ID, "consul", rec.Service.ID, "actor", req.By.By, "remote", r.RemoteAddr)
	}
	return result.Key, err
}

// update applies edit to the record with the given lease name. It returns errNotFound if there is none.
func (a *Agent) update(
	r *http.Request,
	machine netip.Addr,
	name string,
	errNotFound error,
	edit func(*record) error,
) (key probe.Key, err error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	prev, _, known := a.opts.Store.Find(name)
	if !known {
		return key, errNotFound
	}
	rec, err := recordOf(prev)
	if err == nil {
		err = edit(&rec)
	}
	if err != nil {
		return key, err
	}
	return a.store(r, machine, prev.Addr, &rec, &prev)
}

// updateDurably is like update, but also waits for the disk. It is for requests that an application does not repeat,
// which a crash must not undo.
func (a *Agent) updateDurably(
	r *http.Request,
	machine netip.Addr,
	name string,
	errNotFound error,
	edit func(*record) error,
) error {
	key, err := a.update(r, machine, name, errNotFound, edit)
	if err == nil {
		a.opts.Store.WaitSaved(r.Context(), key.Addr)
	}
	return err
}

// ServiceID returns the Consul service ID of an endpoint, or "" if it has none.
func (a *Agent) ServiceID(endpoint probe.Key) string {
	_, id, _ := strings.Cut(a.opts.Store.Name(endpoint), " service ")
	return id
}
