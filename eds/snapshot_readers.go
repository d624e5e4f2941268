package eds

import (
	"context"
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/controller/checkpoint"
	"github.com/rollcall-fleet/rollcall/eds/internal/decide"
	"github.com/rollcall-fleet/rollcall/eds/internal/dismissal"
	"github.com/rollcall-fleet/rollcall/eds/internal/dns"
	"github.com/rollcall-fleet/rollcall/eds/internal/finding"
	"github.com/rollcall-fleet/rollcall/eds/internal/history"
	"github.com/rollcall-fleet/rollcall/eds/internal/history/events"
	"github.com/rollcall-fleet/rollcall/eds/internal/history/timeseries"
	"github.com/rollcall-fleet/rollcall/eds/internal/history/trace"
	"github.com/rollcall-fleet/rollcall/eds/internal/loadstats"
	"github.com/rollcall-fleet/rollcall/eds/internal/peerquery"
	"github.com/rollcall-fleet/rollcall/eds/internal/peers"
	"github.com/rollcall-fleet/rollcall/eds/internal/reports/outcomes"
	"github.com/rollcall-fleet/rollcall/eds/internal/xds"
	"github.com/rollcall-fleet/rollcall/gossip"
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
		Absences:     fleetAbsences{base.feed.Snapshot, evidence.fleetClients},
	})
	if err != nil {
		return nil, err
	}
	series, seriesComponents, err := openTimeSeries(base, evidence.loadReports, evidence.fleetClients.outcomes, cluster.otherServers, cluster.pool)
	if err != nil {
		return nil, err
	}
	eventHub := events.New(events.Options{
		Overrides:      stores.overrides.Active,
		NewestOverride: stores.overrides.Newest,
		Clients:        evidence.clients.Connected,
		Rollouts:       evidence.clients,
		MaxReaders:     base.opts.Access.Readers,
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

// openTimeSeries creates the component that keeps the last hour of statistics for each service, and the one that writes
// outages to disk.
func openTimeSeries(
	base *baseParts,
	reports *loadstats.Table,
	callers *outcomes.Tracker,
	otherServers *peers.Peers,
	pool *gossip.Pool,
) (*timeseries.Store, []component, error) {
	outages := checkpoint.NewOutages(base.db, base.unreadableRecords.Add, base.opts.Logger)
	priorOutages, err := outages.Load()
	if err != nil {
		return nil, nil, err
	}
	store := timeseries.New(timeseries.Options{
		TakeRequests: reports.DrainCounts,
		TakeCallers:  callers.CloseInterval,
		Servers:      otherServers.Alive,
		QueryPeer:    pool.Ask,
		Hanging:      func() map[string]time.Time { return findHangs(callers.Verdict(), base.dismissals.Current()) },
		MaxFailed:    base.opts.MaxFailed,
		PastOutages:  priorOutages,
		SaveOutages:  outages.Update,
	})
	return store, []component{
		{name: "outage checkpoint", run: outages.Run},
		{
			name:       "time series recorder",
			run:        store.Run,
			onSnapshot: store.Update,
			peerCalls:  []peerquery.Handler{store.Handler()},
		},
	}, nil
}

// findHangs returns since when each service has left its callers without an answer. It leaves out those for which an
// operator has declared that normal, as it is for idle long polls.
func findHangs(verdict outcomes.Verdict, dismissed dismissal.Set) map[string]time.Time {
	hangs := make(map[string]time.Time)
	for _, o := range verdict.Outages {
		isNormal := dismissed.Covers(string(finding.KindUnanswered), o.Service, "", dismissal.Forever())
		if !o.Unanswered.Since.IsZero() && !isNormal {
			hangs[o.Service] = o.Unanswered.Since
		}
	}
	return hangs
}
