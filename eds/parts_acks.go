package eds

import (
	"github.com/rollcall-fleet/rollcall/eds/internal/controller/membersync"
	"github.com/rollcall-fleet/rollcall/eds/internal/peers/await"
	"github.com/rollcall-fleet/rollcall/eds/internal/readers/consul"
	"github.com/rollcall-fleet/rollcall/eds/internal/xds/ledger"
	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/util/latest"
	"github.com/rollcall-fleet/rollcall/internal/util/metric"
)

// ackParts provides what clients have acknowledged (ACKed), so that a draining endpoint or an operator can wait until a
// change has reached all of them.
type ackParts struct {
	xdsAcks      func(service string) ledger.ServiceAcks
	consulDrains *consul.DrainTracker // Nil unless Consul's API is enabled.

	// These are signalled when clients acknowledge an update.
	ackedForMembers, ackedForOperators, ackedForApps latest.Signal
}

func newAcks(base *baseParts, readers *readerParts) *ackParts {
	acks := &ackParts{
		xdsAcks:           readers.discovery.ServiceAcks,
		ackedForMembers:   latest.NewSignal(),
		ackedForOperators: latest.NewSignal(),
		ackedForApps:      latest.NewSignal(),
	}
	if base.opts.Consul {
		acks.consulDrains = consul.NewDrainTracker(base.feed.Snapshot)
	}
	return acks
}

// serviceAcks returns what the clients of a service have acknowledged. Readers of Consul's catalog count as clients too.
func (a *ackParts) serviceAcks(service string) ledger.ServiceAcks {
	return a.xdsAcks(service).WithOtherReaders(a.consulDrains.DrainProgress(service))
}

// waiterParts waits for clients' acknowledgements, on behalf of draining members and of operators who made a change.
type waiterParts struct {
	ackTimes  metric.Durations
	receipts  *membersync.Receipts
	localAcks *await.Local
	ackWaiter *await.Pool
}

func newWaiters(
	base *baseParts,
	cluster *clusterParts,
	stores *storeParts,
	readers *readerParts,
	acks *ackParts,
	registrars *registrationParts,
	clients *fleetClients,
) *waiterParts {
	sendReceipt := func(m *fleet.Member, r fleet.Receipt) error {
		// A missing Envoy must not delay the stop, because it may be gone for good.
		if r.State == fleet.ReceiptGone {
			r.Warning = clients.Gaps(m.Service).Warning()
		}
		if m.Registered != (fleet.Registered{}) {
			registrars.apps.RecordReceipt(m, r)
			return nil
		}
		return cluster.pool.SendReceipt(m, r)
	}
	ackTimes := membersync.NewAckLatencyMetric()
	receipts := membersync.NewReceipts(acks.serviceAcks, acks.ackedForMembers, sendReceipt,
		readers.discovery, ackTimes.Add, base.opts.Logger)
	localAcks := await.NewLocal(await.LocalOptions{
		ServiceAcks: func(service string) await.ServiceAcks { return acks.serviceAcks(service) },
		Cluster:     readers.discovery.ClusterAckStatus,
		Route:       readers.discovery.RouteAckStatus,
		StampOf:     stores.overrides.StampOf,
		Acked:       acks.ackedForOperators,
	})
	ackWaiter := await.New(await.Options{
		Local:   localAcks,
		Roster:  cluster.roster.Servers,
		Ask:     cluster.pool.Ask,
		Missing: func(service string) []string { return clients.Gaps(service).Phrases(true) },
	})
	return &waiterParts{
		ackTimes:  ackTimes,
		receipts:  receipts,
		localAcks: localAcks,
		ackWaiter: ackWaiter,
	}
}
