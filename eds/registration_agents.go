package eds

import (
	"context"
	"slices"
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/registration/agentserver"
	"github.com/rollcall-fleet/rollcall/eds/internal/registration/regstore"
	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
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
	knowledgeSince registry.KnowledgeFunc,
) *agentserver.OutageWatcher {
	return agentserver.NewOutageWatcher(agentserver.OutageOptions{
		Store:          stores.registrations,
		Evidence:       evidence.prober.Evidence,
		MachineAnswers: evidence.machines.PortsAnswer,
		AgentAnswers: func(ctx context.Context, machine string, runningAt time.Time) bool {
			return agentserver.AgentAnswers(ctx, cluster.pool, machine, runningAt)
		},
		PeerReached:    cluster.otherServers.AnyReachedThroughout,
		KnowledgeSince: knowledgeSince,
		Logger:         base.opts.Logger,
	})
}
