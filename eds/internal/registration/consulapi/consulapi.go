// Package consulapi implements the registration half of Consul's agent API, so that applications can treat an EDS
// server as their local Consul agent. Each Consul service becomes a registration in regstore, which is replicated to
// all EDS servers. The service's definition and check results are stored in the lease's note, and its service and check
// IDs are the lease's names.
//
// As in Consul, an endpoint gets traffic while none of its checks is critical. Requests set the status of TTL checks.
// The EDS servers run the other checks (monitor.go) and expire TTLs (ttl.go). They store those results with Store.Amend,
// so that the results are saved and replicated, but never outrank a request.
//
// Consul's agent runs on the application's machine, so the network cannot make its checks fail. Here it can, so a check
// that cannot connect changes no status by itself. The prober also connects to each endpoint, and its failure detector
// decides whether the process or the machine is gone.
package consulapi

import (
	"context"
	"encoding/json"
	"errors"
	"log/slog"
	"net/http"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"

	"github.com/google/uuid"
	"golang.org/x/sync/semaphore"

	"github.com/rollcall-fleet/rollcall/eds/internal/consul"
	"github.com/rollcall-fleet/rollcall/eds/internal/probe"
	"github.com/rollcall-fleet/rollcall/eds/internal/registration"
	"github.com/rollcall-fleet/rollcall/eds/internal/registration/lifecycle"
	"github.com/rollcall-fleet/rollcall/eds/internal/registration/regstore"
	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
	"github.com/rollcall-fleet/rollcall/eds/internal/roster"
	"github.com/rollcall-fleet/rollcall/eds/internal/web/problem"
	"github.com/rollcall-fleet/rollcall/eds/internal/web/sender"
	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/healthcheck"
	"github.com/rollcall-fleet/rollcall/internal/limit/logthrottle"
	"github.com/rollcall-fleet/rollcall/internal/util/latest"
	"github.com/rollcall-fleet/rollcall/internal/util/sanitize"
)

// Store is the part of regstore.Store that an Agent uses.
type Store interface {
	WaitSaved(ctx context.Context, addr netip.AddrPort)
	Observe(endpoint probe.Key, revision uint64, o regstore.Observation) (isOutdated bool)
	Find(name string) (regstore.Registration, *fleet.Member, bool)
	Lookup(addr netip.AddrPort) (regstore.Registration, *fleet.Member, bool)
	List(prefix string) []regstore.Registration
	Renewal(endpoint probe.Key) (regstore.Renewal, bool)
	Amend(prev regstore.Registration, member fleet.Member, lease regstore.Lease, parts []string) error
}

// Options are the dependencies of an Agent.
type Options struct {
	Roster              *roster.Roster
	Self                uuid.UUID
	Snapshot            func() *registry.Snapshot
	Store               Store
	Tracker             *lifecycle.Tracker
	RegistrationService *registration.Service
	Incidents           *registration.Incidents
	// Returns why the registrar may not register the service, or "" if it may.
	DenyReason func(service string, by fleet.Registered) string
	// Networks in which a caller may register addresses other than its own.
	Allow []netip.Prefix
	// This machine's IP address, used for callers that connect over loopback.
	LocalAddr netip.Addr
	Dial      healthcheck.DialFunc // Opens the connections of checks.
	// Resolves a host name, like net.Resolver.LookupNetIP.
	LookupHost     func(ctx context.Context, network, host string) ([]netip.Addr, error)
	Evidence       probe.EvidenceFunc // Returns the prober's results.
	KnowledgeSince registry.KnowledgeFunc
	Logger         *slog.Logger
}

// Agent serves the HTTP routes of a Consul agent, and is unrelated to rollcall's own agents. It is safe for concurrent
// use.
type Agent struct {
	http.Handler
	opts            Options
	throttledLogger *slog.Logger
	snapshots       latest.Value[*registry.Snapshot]
	turn            atomic.Pointer[healthcheck.Turn] // This server's position among the live EDS servers. Never nil.
	ttls            ttlTable
	streams         checkStreams
	waiters         *semaphore.Weighted // Limits the requests in awaitName.

	mu sync.Mutex // Serializes read-modify-write updates of registrations.
}

// New returns an Agent. The caller must also call Run, and pass each Snapshot to Update.
func New(opts Options) *Agent {
	a := &Agent{
		opts:            opts,
		throttledLogger: logthrottle.Logger(opts.Logger),
		snapshots:       latest.New[*registry.Snapshot](),
		ttls:            ttlTable{machines: make(map[netip.Addr]*machineTTLs)},
		streams:         checkStreams{byMachine: make(map[netip.Addr][]*checkStream)},
		waiters:         semaphore.NewWeighted(maxReplicationWaiters),
	}
	a.turn.Store(&healthcheck.Turn{Count: 1})
	mux := http.NewServeMux()
	on := func(method, path string, h handler) { mux.Handle(path, a.consulHandler(method, h)) }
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
	on(http.MethodGet, "/v1/agent/health/service/name/{name...}", a.healthByName)
	on(http.MethodGet, "/v1/agent/health/service/id/{id...}", a.healthByID)
	mux.HandleFunc("/", consul.Unsupported)
	a.Handler = mux
	return a
}

// Update passes a new Snapshot to Run. It never blocks, and only the decision loop may call it.
func (a *Agent) Update(snap *registry.Snapshot) { a.snapshots.Put(snap) }

// Run runs the checks, and deregisters services that stay down, until ctx is done.
func (a *Agent) Run(ctx context.Context) {
	checks := monitor{agent: a, snap: &registry.Snapshot{}, endpoints: make(map[probe.Key]*monitoredEndpoint)}
	defer checks.running.Wait()
	tick := time.NewTicker(reapInterval)
	defer tick.Stop()
	var down map[probe.Key]downtime
	var adoptedFor roster.List // The servers at the last call of adoptTTLs.
	hasAdopted := false
	for {
		select {
		case <-ctx.Done():
			return
		case snap := <-a.snapshots:
			servers := a.opts.Roster.Servers()
			a.turn.Store(new(servers.Turn(a.opts.Self)))
			isAdoptionDue := !hasAdopted || !servers.HasSameStates(adoptedFor)
			if isAdoptionDue && snap.Knowledge.MayDenyExistence() {
				a.adoptTTLs(servers)
				adoptedFor = servers
				hasAdopted = true
			}
			checks.update(ctx, snap)
		case now := <-tick.C:
			down = a.reap(now, down)
			a.ttls.prune(func(machine netip.Addr, checkID string) bool {
				_, _, known := a.opts.Store.Find(checkLeaseName(machine, checkID))
				return known
			})
		}
	}
}

// handler handles a request. It returns the value to encode as JSON, nil for an empty response, or an http.Handler that
// writes the response.
type handler func(r *http.Request) (any, error)

// consulHandler adapts h to an http.Handler that responds like Consul, with JSON results and plain-text errors.
func (a *Agent) consulHandler(method string, h handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method != method {
			w.Header().Set("Allow", method)
			writeError(w, problem.Errorf(http.StatusMethodNotAllowed, "method %s not allowed", r.Method))
			return
		}
		if method == http.MethodPut && a.isAbandoned(r) {
			a.throttledLogger.Info("request dropped, because its agent gave up on it while this server was paused",
				"path", sanitize.Clip(r.URL.Path, maxOutputBytes), "remote", r.RemoteAddr)
			w.WriteHeader(http.StatusServiceUnavailable)
			return
		}
		arrived := time.Now()
		v, err := h(r)
		// This comes after the handler, so that a late update does not expire the check that it renews.
		if machine, addrErr := a.callerAddr(r); addrErr == nil && method == http.MethodPut {
			a.expireTTLs(machine, arrived)
		}
		switch custom, isHandler := v.(http.Handler); {
		case err != nil:
			writeError(w, err)
		case isHandler:
			custom.ServeHTTP(w, r)
		case v != nil:
			writeJSON(w, http.StatusOK, v)
		}
	})
}

func writeJSON(w http.ResponseWriter, status int, v any) {
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(status)
	encode := json.NewEncoder(w)
	encode.SetEscapeHTML(false)
	_ = encode.Encode(v) // This fails only if the client has disconnected.
}

func writeError(w http.ResponseWriter, err error) {
	status, text := describeError(err)
	w.Header().Set("Content-Type", "text/plain; charset=utf-8")
	w.WriteHeader(status)
	_, _ = w.Write([]byte(text))
}

// describeError returns the status and text of the response for err.
func describeError(err error) (status int, text string) {
	status = http.StatusBadRequest
	text = err.Error()
	if p, ok := errors.AsType[*problem.Problem](err); ok {
		status = p.Status
		text = p.Detail
	}
	if status == http.StatusForbidden {
		text = "Permission denied: " + text
	}
	return status, text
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
