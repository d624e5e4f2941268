package eds

import (
	"context"
	"net/netip"
	"slices"
	"time"

	"github.com/google/uuid"

	"github.com/rollcall-fleet/rollcall/eds/internal/registration/agentserver"
	"github.com/rollcall-fleet/rollcall/eds/internal/registration/regstore"
	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/sys/hostos"
)

func ownMachine(host hostos.OS, base *baseParts, cluster *clusterParts) regstore.OwnMachine {
	return regstore.OwnMachine{
		HasAddr: host.HasAddr,
		IsAgentRunning: func() bool {
			return slices.ContainsFunc(cluster.pool.Members(), func(m *fleet.Member) bool {
				return m.Role == fleet.RoleAgent && m.Liveness == fleet.Alive && host.HasAddr(m.Gossip.Addr())
			})
		},
		PeerConfirms: func(ctx context.Context, r regstore.Registration) bool {
			return cluster.otherServers.KeptWatching(ctx, base.remembered, r)
		},
	}
}

func newOutageWatcher(
	base *baseParts,
	cluster *clusterParts,
	stores *storeParts,
	evidence *evidenceParts,
) *agentserver.OutageWatcher {
	return agentserver.NewOutageWatcher(agentserver.OutageOptions{
		Store:    stores.registrations,
		Evidence: evidence.prober.Evidence,
		MachineAnswers: func(ctx context.Context, ports []netip.AddrPort) bool {
			return evidence.reach.isMachineUp(ctx, uuid.Nil, ports, evidence.prober.Evidence)
		},
		AgentAnswers: func(ctx context.Context, machine string, runningAt time.Time) bool {
			return agentserver.AgentAnswers(ctx, cluster.pool, machine, runningAt)
		},
		PeerReached: cluster.otherServers.AnyReachedThroughout,
		WasPaused:   evidence.prober.PausedSince,
		Logger:      base.opts.Logger,
	})
}
