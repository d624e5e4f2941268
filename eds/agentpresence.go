package eds

import (
	"net/netip"
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/controller/checkpoint"
	"github.com/rollcall-fleet/rollcall/eds/internal/joinserver"
	"github.com/rollcall-fleet/rollcall/eds/internal/readers/observed"
	"github.com/rollcall-fleet/rollcall/eds/internal/registration/agentserver"
)

// agentPresence finds the machines that have lost their agent, for the status report, and remembers them across a
// restart.
type agentPresence struct {
	*agentserver.PresenceWatcher
	store *checkpoint.Map[observed.AgentRecord]
}

func openAgentPresence(
	base *baseParts,
	cluster *clusterParts,
	evidence *evidenceParts,
	agents *agentserver.Server,
) (agentPresence, error) {
	store := checkpoint.NewAgents(base.db, base.unreadableRecords.Add, base.opts.Logger)
	saved, err := store.Load()
	if err != nil {
		return agentPresence{}, err
	}
	return agentPresence{agentserver.NewPresenceWatcher(agentserver.PresenceOptions{
		Saved:          saved,
		Save:           store.Update,
		Members:        cluster.pool.Members,
		Snapshot:       base.feed.Snapshot,
		Connected:      agents.ConnectedIDs,
		Peers:          cluster.otherServers.Alive,
		Ask:            cluster.pool.Ask,
		MachineAnswers: evidence.machines.PortsAnswer,
		Dismissed:      base.dismissals.Current,
		RevokedAt:      func() map[netip.Addr]time.Time { return revocationTimes(base.verifier) },
		Logger:         base.opts.Logger,
	}), store}, nil
}

func (p agentPresence) components() []component {
	return []component{
		{name: "agents on disk", run: p.store.Run},
		{name: "lost agents", run: p.Run, onPeerQuery: p.Answer},
	}
}

// revocationTimes returns when the machine at each address was last revoked. verifier may be nil.
func revocationTimes(verifier *joinserver.CertVerifier) map[netip.Addr]time.Time {
	if verifier == nil || !verifier.Store.HasRevocations() {
		return nil
	}
	times := make(map[netip.Addr]time.Time)
	for _, m := range verifier.Store.Machines() {
		// Machine.Addresses is ignored, because a machine reports those itself and could use them to hide the loss of
		// another machine's agent.
		if m.RevokedAt.After(times[m.Address]) {
			times[m.Address] = m.RevokedAt
		}
	}
	return times
}
