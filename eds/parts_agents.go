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
	"github.com/rollcall-fleet/rollcall/gossip"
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
			return agentAnswers(ctx, cluster.pool, machine, runningAt)
		},
		PeerReached: cluster.otherServers.AnyReachedThroughout,
		WasPaused:   evidence.prober.PausedSince,
		Logger:      base.opts.Logger,
	})
}

// agentAnswers reports whether the last agent that had started on a machine by the given time still responds. It tries
// UDP and TCP at once, and returns when ctx is done at the latest.
func agentAnswers(ctx context.Context, pool *gossip.Pool, machine string, runningAt time.Time) bool {
	var agent *fleet.Member
	for _, m := range pool.Members() {
		if m.Role == fleet.RoleAgent && m.Gossip.Addr().String() == machine && !m.Started.After(runningAt) &&
			(agent == nil || m.Started.After(agent.Started)) {
			agent = m
		}
	}
	if agent == nil {
		return false
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	vouched := make(chan bool)
	go func() {
		ok := pool.Vouch(ctx, agent)
		if ok {
			cancel()
		}
		vouched <- ok
	}()
	pinged := pool.Ping(ctx, agent.ID, agent.Gossip)
	if pinged {
		cancel()
	}
	return <-vouched || pinged
}
