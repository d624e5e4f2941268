package eds

import (
	"context"

	"github.com/rollcall-fleet/rollcall/eds/internal/controller/membersync"
	"github.com/rollcall-fleet/rollcall/eds/internal/controller/reconcile"
	"github.com/rollcall-fleet/rollcall/eds/internal/decide"
	"github.com/rollcall-fleet/rollcall/eds/internal/probe"
	"github.com/rollcall-fleet/rollcall/eds/internal/readers/dns"
	"github.com/rollcall-fleet/rollcall/eds/internal/readers/events"
	"github.com/rollcall-fleet/rollcall/eds/internal/readers/history"
	"github.com/rollcall-fleet/rollcall/eds/internal/readers/timeseries"
	"github.com/rollcall-fleet/rollcall/eds/internal/readers/trace"
	"github.com/rollcall-fleet/rollcall/eds/internal/xds"
	"github.com/rollcall-fleet/rollcall/fleet"
)

// readerParts holds the parts that serve, export or record the decision loop's Snapshots without influencing them.
type readerParts struct {
	discovery        *xds.Server
	dnsServer        *dns.Server // Nil if DNS is disabled.
	persistDNSNames  func(context.Context)
	tracer           *trace.Tracer // Nil unless a collector is configured.
	stateHistory     *history.History
	series           *timeseries.Store
	seriesComponents []component
	eventHub         *events.Hub
}

func openReaders(
	base *baseParts,
	cluster *clusterParts,
	stores *storeParts,
	evidence *evidenceParts,
	loop *decide.Loop,
) (*readerParts, error) {
	discovery := newXDSServer(base, cluster, stores, evidence, loop)
	dnsServer, persistDNSNames, err := base.opts.DNS.open(base.db, base.unreadableRecords.Add,
		dns.Options{
			Started: base.self.Started,
			Refused: base.access.countRefusal,
			Panics:  base.catcher,
			Logger:  base.opts.Logger,
		})
	if err != nil {
		return nil, err
	}
	tracer := openTracer(base.opts, base.self.ID, evidence.clients, base.reloader)
	stateHistory, err := history.New(history.Options{
		DB:           base.db,
		Unreadable:   base.unreadableRecords.Add,
		Logger:       base.opts.Logger,
		Removals:     evidence.clients.TakeRemovals,
		EnvoyChanges: evidence.fleetClients.reports.TakeChanges,
	})
	if err != nil {
		return nil, err
	}
	series, seriesComponents, err := openTimeSeries(base.opts, base.db, base.unreadableRecords.Add,
		evidence.loadReports, evidence.fleetClients.outcomes, cluster.otherServers, cluster.pool)
	if err != nil {
		return nil, err
	}
	eventHub := events.New(events.Options{
		Overrides:  stores.overrides.Active,
		Clients:    evidence.clients.Connected,
		Rollouts:   evidence.clients,
		MaxReaders: base.opts.Access.Readers,
	})
	return &readerParts{
		discovery:        discovery,
		dnsServer:        dnsServer,
		persistDNSNames:  persistDNSNames,
		tracer:           tracer,
		stateHistory:     stateHistory,
		series:           series,
		seriesComponents: seriesComponents,
		eventHub:         eventHub,
	}, nil
}

func newXDSServer(
	base *baseParts,
	cluster *clusterParts,
	stores *storeParts,
	evidence *evidenceParts,
	loop *decide.Loop,
) *xds.Server {
	trustClientsDeadline := trustClientsUntil(base.self.Started, stores.registrations.LeaseTerms,
		cluster.otherServers.AnyStartedBefore)
	isRestored := stores.registrations.IsRestored() || base.restoreMonitor().Unconfirmed() != nil
	return xds.New(xds.Options{
		TLS:             base.access.xdsTLS,
		Policy:          base.access.policy,
		Ledger:          evidence.clients,
		Loads:           evidence.loadReports,
		HasReadyPeer:    cluster.otherServers.AnySettled,
		KnowledgeNow:    loop.KnowledgeNow,
		MaxClients:      base.opts.Access.Clients,
		MaxStreams:      base.opts.Access.Streams,
		MaxNames:        base.opts.Access.Names,
		MaxNameBytes:    base.opts.Access.NameBytes,
		MaxRequestBytes: base.opts.Access.RequestBytes,
		CutExpired:      base.opts.Access.CutExpired,
		MaxLongPolls:    max(1, base.opts.Access.Connections/2), // Each long poll occupies a connection.
		PriorsEnd:       base.extendTrustAfterRestore(trustClientsDeadline, isRestored),
		Restored:        isRestored,
		Subsets:         base.opts.Subsets,
		Lean:            base.opts.LeanEndpoints,
		Aperture:        base.opts.Aperture,
		Near:            base.zoneScope,
		LBPolicy:        base.opts.LBPolicy,
		Reserved:        base.opts.Trust.Reserved,
		Refused:         base.access.countRefusal,
		Panics:          base.catcher,
		Logger:          base.opts.Logger,
	})
}

// controllerParts holds the controllers, which act on Snapshots by connecting to members or by changing overrides.
type controllerParts struct {
	links   *membersync.Links
	orphans *reconcile.Orphans
	claims  *reconcile.Claims
	ramps   *reconcile.Ramps
}

func newControllers(
	base *baseParts,
	cluster *clusterParts,
	stores *storeParts,
	evidence *evidenceParts,
) *controllerParts {
	links := membersync.NewLinks(evidence.reach.OpenOptionalStream, func(m *fleet.Member, closedCleanly bool) {
		evidence.prober.Check(probe.KeyOf(m), closedCleanly)
	}, base.opts.Logger)
	orphans := reconcile.NewOrphans(stores.overrides, base.opts.Logger)
	claims := reconcile.NewClaims(stores.overrides, base.opts.Logger)
	ramps := reconcile.NewRamps(reconcile.RampsOptions{
		Overrides:      stores.overrides,
		Rollout:        evidence.clients.Rollout,
		Clients:        evidence.clients.ClientsIfChanged,
		PeersReachable: cluster.otherServers.AllReached,
		Completed:      evidence.loadReports.Completed,
		Logger:         base.opts.Logger,
	})
	return &controllerParts{
		links:   links,
		orphans: orphans,
		claims:  claims,
		ramps:   ramps,
	}
}
