package eds

import (
	"context"
	"net/netip"
	"slices"
	"time"

	"github.com/google/uuid"

	"github.com/rollcall-fleet/rollcall/eds/internal/decide"
	"github.com/rollcall-fleet/rollcall/eds/internal/decide/admit"
	"github.com/rollcall-fleet/rollcall/eds/internal/decide/outlier"
	"github.com/rollcall-fleet/rollcall/eds/internal/joinserver"
	"github.com/rollcall-fleet/rollcall/eds/internal/loadstats"
	"github.com/rollcall-fleet/rollcall/eds/internal/override"
	"github.com/rollcall-fleet/rollcall/eds/internal/probe"
	"github.com/rollcall-fleet/rollcall/eds/internal/reach"
	"github.com/rollcall-fleet/rollcall/eds/internal/registration/agentserver"
	"github.com/rollcall-fleet/rollcall/eds/internal/registration/consulapi"
	"github.com/rollcall-fleet/rollcall/eds/internal/registration/regstore"
	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
	"github.com/rollcall-fleet/rollcall/eds/internal/replica/antientropy"
	"github.com/rollcall-fleet/rollcall/eds/internal/xds/ledger"
	"github.com/rollcall-fleet/rollcall/internal/sys/hostos"
	"github.com/rollcall-fleet/rollcall/internal/util/latest"
	"github.com/rollcall-fleet/rollcall/internal/util/metric"
)

// storeParts holds the overrides (operators' instructions, such as drains) and the registrations made over HTTP, and
// replicates both among the EDS servers.
type storeParts struct {
	dismissalSharing       component
	overrides              *override.Store
	overrideReplicator     *antientropy.Replicator[override.Override]
	registrations          *regstore.Store
	registrationReplicator *antientropy.Replicator[regstore.Registration]
}

func openStores(host hostos.OS, base *baseParts, cluster *clusterParts) (*storeParts, error) {
	overrides, err := override.NewStore(base.db, override.Options{
		MaxActive:   base.opts.Access.Overrides,
		Reserved:    base.opts.Trust.Reserved,
		ClocksAgree: cluster.otherServers.ClocksAgree,
		ClockLead:   cluster.otherServers.ClockLead,
		Unreadable:  base.unreadableRecords.Add,
		Logger:      base.opts.Logger,
	})
	if err != nil {
		return nil, err
	}
	overrideReplicator := antientropy.Register(cluster.topics, antientropy.Overrides,
		antientropy.Options[override.Override]{
			Self:   base.self.ID,
			Store:  overrides,
			Encode: override.Encode,
			Decode: override.Decode,
			Logger: base.opts.Logger,
		})

	registrations, err := regstore.New(regstore.Options{
		Self:         base.self.ID,
		DB:           base.db,
		ListEndedFor: base.opts.Forget,
		ClockLead:    cluster.otherServers.ClockLead,
		IsServed: func(id uuid.UUID) bool {
			snap := base.feed.Snapshot()
			m, known := snap.Member(id)
			return known && snap.Serves(m)
		},
		Combine:     consulapi.Combine,
		Maintenance: consulapi.MaintenanceOf,
		RestoreWait: joinserver.RejoinPeriod,
		OwnMachine:  ownMachine(host, base, cluster),
		Unreadable:  base.unreadableRecords.Add,
		Logger:      base.opts.Logger,
	})
	if err != nil {
		return nil, err
	}
	registrationReplicator := antientropy.Register(cluster.topics, antientropy.Registrations,
		antientropy.Options[regstore.Registration]{
			Self:   base.self.ID,
			Store:  registrations,
			Encode: regstore.Encode,
			Decode: regstore.Decode,
			Logger: base.opts.Logger,
		})
	return &storeParts{
		dismissalSharing:       newDismissalSharing(base, cluster, overrides),
		overrides:              overrides,
		overrideReplicator:     overrideReplicator,
		registrations:          registrations,
		registrationReplicator: registrationReplicator,
	}, nil
}

// evidenceParts gathers the evidence from which the decision loop decides whether an endpoint gets traffic: admission
// (whether its member may serve the service), probes (health checks), and the load reports in which clients count
// failed requests.
type evidenceParts struct {
	// These are signalled when a gossip key is removed.
	keyRemovedForMembers, keyRemovedForAgents latest.Signal

	admission    *admit.Admission
	reach        reach.Checker
	machines     agentserver.MachineCheck
	probeTimes   metric.Durations
	prober       *probe.Prober
	clients      *ledger.Ledger
	fleetClients *fleetClients
	loadReports  *loadstats.Table
	outliers     *outlier.Detector
}

func newEvidence(base *baseParts, cluster *clusterParts, stores *storeParts) (*evidenceParts, error) {
	keyRemovedForMembers, keyRemovedForAgents := latest.NewSignal(), latest.NewSignal()
	admission, err := admit.NewAdmission(admit.AdmissionOptions{
		Options: admit.Options{
			Fleet:        base.opts.Fleet,
			Allow:        base.opts.Trust.AllowAddresses,
			Reserved:     base.opts.Trust.Reserved,
			OnLoopback:   cluster.pool.Self().Gossip.Addr().IsLoopback(),
			MaxServices:  base.opts.Trust.MaxServices,
			MaxEndpoints: base.opts.Trust.MaxEndpoints,
			ServersSign:  base.opts.Trust.EDSKey != nil,
		},
		ServiceKeys: base.opts.Trust.ServiceKeys,
		RoutePolicy: base.opts.Trust.RoutePolicy,
		Files:       base.reloader,
		Challenge:   cluster.pool.Vouch,
		KeyRemoved:  keyRemovedForMembers,
		Known:       slices.Concat(base.remembered, base.departed),
		Logger:      base.opts.Logger,
	})
	if err != nil {
		return nil, Mistake{err}
	}
	checker := reach.New(cluster.pool, base.fdBudget, func(ctx context.Context, endpoint probe.Key) bool {
		return cluster.otherServers.IsRegisteredAlive(ctx, endpoint, stores.registrations)
	})
	probeTimes := probe.NewDurationMetric()
	prober := probe.New(probe.Options{
		Interval:            base.opts.ProbeInterval,
		Dial:                base.fdBudget.Dial,
		Ping:                checker.Ping,
		Challenge:           checker.Challenge,
		ChallengeIndirectly: checker.ChallengeIndirectly,
		ReachedByPeer:       cluster.otherServers.ReachedByPeer(),
		Stream:              checker.OpenHealthStream,
		OnProbe:             probeTimes.Add,
	})
	clients, loadReports := ledger.New(base.opts.Access.Clients, base.opts.Access.Names), loadstats.New(time.Now())
	fleetClients, err := openFleetClients(base, cluster, clients)
	if err != nil {
		return nil, err
	}
	outliers := outlier.New(outlier.Options{
		Reports:       loadReports.Evidence,
		FailureRuns:   loadReports.FailureRuns,
		Snapshot:      base.feed.Snapshot,
		Machines:      clients.Machines,
		QueryPeers:    cluster.otherServers.QueryObservations,
		IsSoleMachine: clients.IsOnlyMachineInZone,
		Label: func(node string, machine netip.Addr) string {
			return ledger.Label(node, clients.HostName(node, machine))
		},
		Penalty: outlier.PenaltyOptions{
			Counts:           loadReports,
			DefaultPolicy:    base.opts.LBPolicy,
			HasDynamicEnvoys: clients.HasDynamicEnvoys,
			EjectOutliers:    base.opts.BelieveEnvoys,
		},
	})
	return &evidenceParts{
		keyRemovedForMembers: keyRemovedForMembers,
		keyRemovedForAgents:  keyRemovedForAgents,
		admission:            admission,
		reach:                checker,
		machines:             checker.MachineCheck(prober.Evidence),
		probeTimes:           probeTimes,
		prober:               prober,
		clients:              clients,
		fleetClients:         fleetClients,
		loadReports:          loadReports,
		outliers:             outliers,
	}, nil
}

// newDecisionLoop creates the loop that turns the members, the stores and the evidence into Snapshots.
func newDecisionLoop(
	base *baseParts,
	cluster *clusterParts,
	stores *storeParts,
	evidence *evidenceParts,
) *decide.Loop {
	return decide.New(decide.Options{
		Self:          base.self.ID,
		Pool:          cluster.pool,
		Registrations: stores.registrations,
		Overrides:     stores.overrides,
		// Despite their names, these two options cover both replicated stores.
		OverridesBehind: func() bool {
			return stores.overrideReplicator.IsBehind() || stores.registrationReplicator.IsBehind()
		},
		SyncOverrides: func() {
			stores.overrideReplicator.Resync()
			stores.registrationReplicator.Resync()
		},
		Prober:    evidence.prober,
		Outliers:  evidence.outliers,
		Admission: evidence.admission,
		Registry: registry.Options{
			Guard:     base.opts.Guard,
			GuardHold: base.opts.GuardHold,
			// Every reachable endpoint answers within two probe intervals, plus a margin.
			ProbeRound:  max(registry.DefaultProbeRound, 2*base.opts.ProbeInterval+registry.DefaultProbeRound/2),
			PriorStates: base.priorStates,
			// Only the first start after a restore reads the backup's states, even if the restore is still unconfirmed later.
			IsRestored:    stores.registrations.IsRestored(),
			Near:          base.zoneScope,
			Policy:        base.opts.LBPolicy,
			EjectOutliers: base.opts.BelieveEnvoys,
			ReportWindow:  loadstats.MaxEvidenceAge,
		},
		HasSeeds:      len(base.opts.Seeds) > 0,
		Remembered:    base.remembered,
		Departed:      base.departed,
		ForgetAfter:   base.opts.Forget,
		SettleAfter:   stores.registrations.ContainersChecked(),
		ProbeInterval: base.opts.ProbeInterval,
		Store:         base.memberStore.Update,
		Feed:          base.feed,
		Logger:        base.opts.Logger,
	})
}
