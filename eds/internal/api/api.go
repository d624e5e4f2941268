// Package api is the HTTP port of an EDS server: the API for operators, discovery
// over REST, and the console. Handlers read the registry's Snapshot and write to the
// override store; edge turns their errors into problem documents. The package has no
// state of its own.
package api

import (
	"context"
	"log/slog"
	"net/http"
	"net/netip"
	"time"

	"github.com/gorilla/mux"
	"golang.org/x/sync/semaphore"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/eds/internal/api/console"
	"github.com/rollcall-fleet/rollcall/eds/internal/joinserver"
	"github.com/rollcall-fleet/rollcall/eds/internal/loadstats"
	"github.com/rollcall-fleet/rollcall/eds/internal/override"
	"github.com/rollcall-fleet/rollcall/eds/internal/override/split"
	"github.com/rollcall-fleet/rollcall/eds/internal/override/zoneaware"
	"github.com/rollcall-fleet/rollcall/eds/internal/peers/await"
	"github.com/rollcall-fleet/rollcall/eds/internal/probe"
	"github.com/rollcall-fleet/rollcall/eds/internal/readers/certreports"
	"github.com/rollcall-fleet/rollcall/eds/internal/readers/events"
	"github.com/rollcall-fleet/rollcall/eds/internal/readers/history"
	"github.com/rollcall-fleet/rollcall/eds/internal/readers/status"
	"github.com/rollcall-fleet/rollcall/eds/internal/readers/timeseries"
	"github.com/rollcall-fleet/rollcall/eds/internal/registration/lifecycle"
	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
	"github.com/rollcall-fleet/rollcall/eds/internal/replica"
	"github.com/rollcall-fleet/rollcall/eds/internal/web/middleware"
	"github.com/rollcall-fleet/rollcall/eds/internal/xds/ledger"
	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/agentproto/regapi"
	"github.com/rollcall-fleet/rollcall/internal/joinclient"
	"github.com/rollcall-fleet/rollcall/internal/limit/logthrottle"
)

// Registry has the current Snapshot.
type Registry interface {
	// Snapshot returns the latest Snapshot, never nil.
	Snapshot() *registry.Snapshot
	// Wait returns nil once Snapshot().Revision is at least revision, and an error
	// when ctx ends first.
	Wait(ctx context.Context, revision uint64) error
	// Preview returns the latest Snapshot, and the one that would follow it if these
	// overrides were in force, sorted by key.
	Preview(ctx context.Context, inForce []override.Override) (before, after *registry.Snapshot, err error)
	// Confirm ends the guard of a service, and reports whether it was active.
	Confirm(ctx context.Context, service string) (bool, error)
}

// Overrides stores operators' overrides. A write returns once it is durable, with
// the revision that includes it.
type Overrides interface {
	EditAll(edits []override.Edit, check func(inForce []override.Override) error) ([]override.Override, uint64, error)
	InForce() ([]override.Override, uint64)
	Most() int // that can be in force
	Get(id string) (override.Override, bool)
	Newest(k override.Key) override.Override
	ServiceTag(service string) string
	StampOf(id string) (replica.Stamp, uint64)
	Audit(since time.Time, limit int, before string) ([]override.Entry, error)
	Note(d override.Done) error
	Ramp(service string) (override.Ramp, bool)
	Steer(of override.Ramp, back bool, c split.Course, actor, reason string) error
}

// Discovery answers Envoys that poll over REST, and limits what it reads from them.
type Discovery interface {
	ServeRESTv3(w http.ResponseWriter, r *http.Request)
	ServeRESTv2(w http.ResponseWriter, r *http.Request)
	ServeRegistration(w http.ResponseWriter, r *http.Request, service string)
}

// Catalog answers Consul's paths.
type Catalog interface {
	http.Handler
	Clients() []ledger.Client // its readers
}

// Options are the dependencies of the HTTP port; all are required but Consul, Door and Silence.
type Options struct {
	Registry  Registry
	Overrides Overrides

	Registrations Registrations
	Registered    *lifecycle.Follower
	Allow         []netip.Prefix                                  // where endpoints may be that another machine registers
	Home          netip.Addr                                      // where this server gossips
	Try           func(ctx context.Context, m fleet.Member) error // makes one health check
	Silence       func(r *http.Request) time.Duration             // of the machine that it comes from; nil: sender.Silence

	Discovery Discovery
	Clients   func() []ledger.Client // the connected xDS clients
	Consul    Catalog                // nil: off
	Standings func(service string) ledger.ServiceAcks
	Loads     *loadstats.Table                                                                                      // what clients report of their requests
	Route     func(r fleet.Route) ledger.AckStatus                                                                  // of the clients that follow routes
	Acked     func(ctx context.Context, q await.Question, most time.Duration) (acked bool, by int, behind []string) // waits for the clients of all EDS servers
	Preview   func(registry.Service) (version string, clients int)                                                  // of its assignment, and who would receive it
	Refuses   func(ctx context.Context, addr netip.AddrPort) bool                                                   // whether a connection to it is refused
	Address   string                                                                                                // of this API
	Peers     Peers
	Look      func(now time.Time) status.Input // what a status is made of
	Lost      func() status.Losses
	Near      zoneaware.Scope // which endpoints clients prefer
	Aperture  int             // how many endpoints of a larger service they have; 0 for all
	Probe     func(ctx context.Context, k probe.Key) (e probe.Evidence, last probe.Answer, probed bool)
	Events    func(lastID string) (*events.Reader, error) // GET /events
	History   func(history.Query) []client.StateChange    // newest first
	Figures   *timeseries.Figures                         // the last hour of each service
	Edges     *certreports.Table                          // what is wrong with the certificates of Envoys
	Keys      Keyring
	Door      *joinserver.Door    // where machines join; nil: nowhere
	Metrics   http.Handler        // GET /metrics
	Refused   func(reason string) // called when a request is refused because a limit is reached
	Logger    *slog.Logger
}

// New returns the handler of the whole HTTP port. It may be called from any
// goroutine and starts none.
func New(opts Options) http.Handler { return harden(newRouter(opts)) }

type api struct {
	Options
	comparing *semaphore.Weighted // see diff
	again     *slog.Logger        // for what a program causes each second
}

// serviceVar matches everything below its prefix, so that an empty name or one with
// a slash gets an error that says what is wrong with it.
const serviceVar = "{service:.*}"

// hostPath names a host of a service by its uuid or ip:port. Its routes are registered
// before those of the service, whose pattern matches them too.
const hostPath = "/edsservice/{service:[^/]*}/hosts/{host:.*}"

// splitPath is that of the split of a service, registered before those of the service, too.
const splitPath = "/edsservice/{service:[^/]*}/split"

func newRouter(opts Options) *mux.Router {
	a := &api{Options: opts, comparing: semaphore.NewWeighted(1), again: logthrottle.Logger(opts.Logger)}
	r := mux.NewRouter().UseEncodedPath().SkipClean(true)
	r.NotFoundHandler = a.edge(notFound)
	r.MethodNotAllowedHandler = a.edge(methodNotAllowed(r))

	get := func(path string, h handler) { r.Handle(path, a.edge(h)).Methods(http.MethodGet, http.MethodHead) }
	on := func(method, path string, h handler) { r.Handle(path, a.edge(h)).Methods(method) }

	// First what is asked most often: paths are compared in this order.
	on(http.MethodPut, "/register/{service:[^/]*}/{address}", a.register)
	on(http.MethodPut, "/register/{service:[^/]*}", a.register)
	on(http.MethodDelete, "/register/{service:[^/]*}/{address}", a.deregister)

	get("/status", a.getStatus)
	get("/overview", a.getOverview)
	get("/verdict", a.getVerdict)
	get("/why/{service:[^/]*}/{host:.*}", a.getWhy)
	get("/servers/{server}/{path:.*}", a.askServer)
	on(http.MethodDelete, "/servers/{server}/{path:.*}", a.askServer)
	get("/edsservice", a.listServices)
	get(hostPath, a.getHost)
	on(http.MethodPatch, hostPath, a.patchHost)
	on(http.MethodDelete, hostPath, a.releaseHost)
	on(http.MethodPut, splitPath, a.setSplit)
	on(http.MethodPatch, splitPath, a.steerRamp)
	on(http.MethodDelete, splitPath, a.deleteSplit)
	get("/edsservice/"+serviceVar, a.getService)
	on(http.MethodPost, "/edsservice/"+serviceVar, a.createOverride)
	on(http.MethodPut, "/edsservice/"+serviceVar, a.replaceOverride)
	on(http.MethodPatch, "/edsservice/"+serviceVar, a.patchService)
	on(http.MethodDelete, "/edsservice/"+serviceVar, a.deleteOverride)
	on(http.MethodPatch, "/hosts", a.patchSelected)
	get("/routes", a.listRoutes)
	on(http.MethodPut, "/routes/{host:.*}", a.setRoute)
	on(http.MethodDelete, "/routes/{host:.*}", a.deleteRoute)
	get("/overrides", a.listOverrides)
	get("/overrides/{id}", a.getOverride)
	on(http.MethodDelete, "/overrides", a.revokeOverrides)
	on(http.MethodDelete, "/overrides/{id}", a.revokeOverride)
	get("/declared", a.listDeclared)
	get("/declared/{owner:.*}", a.getDeclared)
	on(http.MethodPut, "/declared/{owner:.*}", a.declare)
	on(http.MethodPost, middleware.ComparePath+"{owner:.*}", a.diff) // viewers may ask for it
	get("/audit", a.listAudit)
	get("/history", a.listHistory)
	get("/timeline", a.getTimeline)
	on(http.MethodGet, "/events", a.streamEvents)
	get("/guards", a.listGuards)
	on(http.MethodDelete, "/guards/"+serviceVar, a.confirmGuard)
	get("/members", a.listMembers)
	get("/clients", a.listClients)
	on(http.MethodPut, middleware.CertificatesPath, a.reportCertificates)
	get("/keys", a.listKeys)
	on(http.MethodPost, "/keys", a.addKey)
	on(http.MethodPut, "/keys/{fingerprint:[0-9a-f]+}", a.useKey)
	on(http.MethodDelete, "/keys/{fingerprint:[0-9a-f]+}", a.removeKey)

	on(http.MethodPost, joinclient.JoinPath, a.door(func(w http.ResponseWriter, r *http.Request) error { return a.Door.Join(w, r) }))
	on(http.MethodPost, joinclient.RenewPath, a.door(func(w http.ResponseWriter, r *http.Request) error { return a.Door.Renew(w, r) }))
	on(http.MethodPost, "/invitations", a.door(a.invite))
	get("/machines", a.door(a.listMachines))
	on(http.MethodDelete, "/machines/{machine}", a.door(a.revokeMachine))

	r.HandleFunc("/v3/discovery:endpoints", opts.Discovery.ServeRESTv3).Methods(http.MethodPost)
	r.HandleFunc("/v2/discovery:endpoints", opts.Discovery.ServeRESTv2).Methods(http.MethodPost)
	get("/v1/registration/"+serviceVar, a.registration)

	if opts.Consul != nil {
		for _, path := range regapi.ConsulPaths { // written in another way, a query would be held without its bounds
			r.PathPrefix(path).Handler(opts.Consul)
		}
	}

	get("/healthz", healthz)
	get("/readyz", a.readyz)
	get("/prometheus/sd", a.prometheusTargets)
	r.Handle("/metrics", opts.Metrics).Methods(http.MethodGet, http.MethodHead)

	get("/", console.Page)
	r.PathPrefix(console.Prefix).Handler(console.Files(r.NotFoundHandler)).Methods(http.MethodGet, http.MethodHead)
	get("/api", console.APIPage)
	r.PathPrefix(console.APIPrefix).Handler(console.APIFiles()).Methods(http.MethodGet, http.MethodHead)
	get("/openapi.yaml", openAPIDocument)
	return r
}

// harden sets headers on every answer; handlers may override them.
func harden(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		h := w.Header()
		h.Set("X-Content-Type-Options", "nosniff")
		h.Set("Cache-Control", "no-store")
		next.ServeHTTP(w, r)
	})
}
