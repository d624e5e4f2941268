package peers

import (
	"context"
	"net/http"
	"net/netip"
	"time"

	"github.com/google/uuid"

	"github.com/rollcall-fleet/rollcall/eds/internal/loadstats"
	"github.com/rollcall-fleet/rollcall/eds/internal/peerquery"
	"github.com/rollcall-fleet/rollcall/eds/internal/probe"
	"github.com/rollcall-fleet/rollcall/eds/internal/registration/lifecycle"
	"github.com/rollcall-fleet/rollcall/eds/internal/registration/regstore"
	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
	"github.com/rollcall-fleet/rollcall/eds/internal/status"
	"github.com/rollcall-fleet/rollcall/eds/internal/xds/ledger"
	"github.com/rollcall-fleet/rollcall/fleet"
)

// The calls of this package. design/wire-formats.md has the question that each of them asks.
const (
	stateCall      peerquery.Call[struct{}, peerState]                           = "state"
	agesCall       peerquery.Call[struct{}, registry.PriorStates]                = "ages"
	reportCall     peerquery.Call[struct{}, status.Report]                       = "report"
	requestsCall   peerquery.Call[observationsRequest, loadstats.ServerEvidence] = "requests"
	acksCall       peerquery.Call[acksRequest, Acks]                             = "acks"
	holdersCall    peerquery.Call[acksRequest, ledger.Holders]                   = "holders"
	pollsCall      peerquery.Call[pollsRequest, map[string]ledger.PollReport]    = "polls"
	reachesCall    peerquery.Call[endpointRequest, bool]                         = "reaches"
	instancesCall  peerquery.Call[endpointRequest, []regstore.LiveInstance]      = "instances"
	hasAgentCall   peerquery.Call[endpointRequest, bool]                         = "has_agent"
	healthyForCall peerquery.Call[endpointRequest, int64]                        = "healthy_for"
	goneCall       peerquery.Call[endpointRequest, lifecycle.DrainStatus]        = "gone"
	closedCall     peerquery.Call[endpointRequest, bool]                         = "closed"
	apiCall        peerquery.Call[apiRequest, Response]                          = "api"
)

// endpointRequest identifies a registered endpoint, or only an address.
type endpointRequest struct {
	ID   uuid.UUID      `json:"id,omitzero"`
	Addr netip.AddrPort `json:"addr,omitzero"`
}

func (q endpointRequest) key() probe.Key { return probe.Key{ID: q.ID, Addr: q.Addr} }

// Sources provides the local data with which this server answers other servers' requests.
type Sources struct {
	Observations  func(loadstats.Query, time.Time) loadstats.ServerEvidence // What this server's clients report about the endpoints.
	Report        func(now time.Time) status.Report                         // This server's status report.
	NewAcksReader func() func(service string) ledger.ServiceAcks
	Loads         func(service string) loadstats.Loads
	Stalled       func(service string, now time.Time) []netip.AddrPort
	RouteAcks     func(r fleet.Route) ledger.AckStatus // Which clients have acknowledged a route.
	Registered    RegisteredEndpoints
	HasAgent      func(endpoint probe.Key) bool // Whether the agent of an endpoint is connected to this server.
	// The API without access control, because the requesting server has already authorized the caller.
	API http.Handler

	// WriteError writes an error response in the API's format.
	WriteError func(w http.ResponseWriter, status int, detail string)
}

// Handlers returns the handlers of other servers' calls, except that of PollSync.
func (p *Peers) Handlers(src Sources) []peerquery.Handler {
	return []peerquery.Handler{
		stateCall.Handle(func(context.Context, struct{}) peerState { return p.ownState() }),
		agesCall.Handle(func(context.Context, struct{}) registry.PriorStates { return statesOf(p.Snapshot()) }),
		reportCall.Handle(func(context.Context, struct{}) status.Report { return src.Report(time.Now()) }),
		requestsCall.Handle(func(_ context.Context, q observationsRequest) loadstats.ServerEvidence {
			return src.Observations(loadstats.Query{Suspects: q.About, Watched: q.Watched}, time.Now()).Truncated()
		}),
		acksCall.Handle(src.acks),
		holdersCall.Handle(src.holders),
		reachesCall.Handle(func(ctx context.Context, q endpointRequest) bool { return src.Registered.CanReach(ctx, q.key()) }),
		instancesCall.Handle(func(_ context.Context, q endpointRequest) []regstore.LiveInstance {
			return src.Registered.LiveInstances(q.Addr)
		}),
		hasAgentCall.Handle(func(_ context.Context, q endpointRequest) bool { return src.HasAgent(q.key()) }),
		healthyForCall.Handle(func(_ context.Context, q endpointRequest) int64 { return p.healthyForMillis(q.ID, time.Now()) }),
		goneCall.Handle(func(ctx context.Context, q endpointRequest) lifecycle.DrainStatus {
			return src.Registered.LocalDrainStatus(ctx, q.key())
		}),
		closedCall.Handle(func(ctx context.Context, q endpointRequest) bool {
			src.Registered.WaitClosed(ctx, q.Addr)
			return true
		}),
		apiCall.Handle(func(ctx context.Context, q apiRequest) Response { return p.serveProxied(ctx, src, q) }),
	}
}
