package agentserver

import (
	"context"
	"encoding/json"
	"log/slog"
	"net/netip"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/semaphore"

	"github.com/rollcall-fleet/rollcall/eds/internal/probe"
	"github.com/rollcall-fleet/rollcall/eds/internal/registration/regstore"
	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/util/backoff"
	"github.com/rollcall-fleet/rollcall/internal/util/latest"
)

const (
	outagePollInterval         = 100 * time.Millisecond // How often the prober's results are read during an outage.
	outageProbeInterval        = 2 * time.Second        // How often the machine's ports are tried in addition.
	outageConfirmations        = 2                      // Failed attempts in a row that make a machine unreachable.
	agentPingTimeout           = 600 * time.Millisecond
	maxConcurrentMachineProbes = 32 // Limits the machines that are being probed at once.
	maxSampledEndpoints        = 8  // Limits the endpoints of a machine that the other servers are asked about.
)

// OutageStore is the part of regstore.Store that an OutageWatcher uses.
type OutageStore interface {
	// AgentOf returns the agent that has registered an endpoint, provided that the registration is overdue.
	AgentOf(endpoint probe.Key) (machine string, engine json.RawMessage, overdue bool)
	AgentRegistrations(machine string, engine json.RawMessage) []regstore.Registration
	Observe(endpoint probe.Key, revision uint64, o regstore.Observation) (isOutdated bool)
}

// OutageOptions are the dependencies of an OutageWatcher.
type OutageOptions struct {
	Store    OutageStore
	Evidence probe.EvidenceFunc
	// Reports whether any of the ports accepts or refuses a connection.
	MachineAnswers func(ctx context.Context, ports []netip.AddrPort) bool
	// Reports whether an agent process that was already running at the given time, by its own clock, responds.
	AgentAnswers func(ctx context.Context, machine string, runningAt time.Time) bool
	// Asks whether another EDS server has reached the endpoint without interruption for the given time. complete is
	// false if some server could not be asked.
	PeerReached    func(ctx context.Context, endpoint probe.Key, period time.Duration) (reached, complete bool)
	KnowledgeSince registry.KnowledgeFunc
	Logger         *slog.Logger
}

// OutageWatcher keeps requests away from a machine that may have rebooted while its agent is not connected. A container
// engine hands out the same ports in another order after a reboot, so a port that answers again proves nothing.
//
// While such a machine is unreachable, its registrations are marked as unconfirmed at this server, so that they do not
// return to service by themselves. When it answers again, the mark is lifted if there is proof that it has not
// rebooted: its agent process has survived, or another EDS server never lost it. Otherwise the registrations end, and
// only an agent can register the endpoints again. Until all other servers have answered, the endpoints are only
// withdrawn from this server's clients.
//
// The stages of an outage need no revision, because the later ones apply only while the mark is set, and a renewal
// clears it.
//
// A reboot goes unnoticed if no EDS server is watching. It can also be missed if it takes less than about 15 s while the
// agent's own server is down, because the others check a container only every 10 s. A server that is briefly cut off
// during the reboot can miss it too, and then tells the others that the machine kept running.
type OutageWatcher struct {
	OutageOptions
	latest latest.Value[*registry.Snapshot]
	slots  *semaphore.Weighted

	mu       sync.Mutex
	watching map[agentID]bool // The agents for which watchMachine is running.
}

// agentID identifies an agent by its machine's IP address and its container engine.
type agentID struct{ machine, engine string }

// NewOutageWatcher returns an OutageWatcher. It does nothing until Run is called.
func NewOutageWatcher(opts OutageOptions) *OutageWatcher {
	return &OutageWatcher{
		OutageOptions: opts,
		latest:        latest.New[*registry.Snapshot](),
		slots:         semaphore.NewWeighted(maxConcurrentMachineProbes),
		watching:      make(map[agentID]bool),
	}
}

// Update passes a new Snapshot to Run. It never blocks, and only the decision loop may call it.
func (w *OutageWatcher) Update(snap *registry.Snapshot) { w.latest.Put(snap) }

// Run watches each machine that has an unresponsive endpoint and no connected agent, until ctx is done.
func (w *OutageWatcher) Run(ctx context.Context) {
	var machines sync.WaitGroup
	defer machines.Wait()
	tick := time.NewTicker(time.Second)
	defer tick.Stop()
	previous, silent := new(registry.Snapshot), make(map[string][]probe.Key) // The map is keyed by service.
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C: // A registration can become overdue without any change to its service.
		case snap := <-w.latest:
			updateSilent(silent, previous, snap)
			previous = snap
		}
		for _, keys := range silent {
			for _, key := range keys {
				if previous.Knowledge.MayConcludeDeath() { // The server that had the agent may have failed with it.
					w.Store.Observe(key, previous.RegistrationRevision, regstore.TimedOut)
				}
				machine, engine, overdue := w.Store.AgentOf(key)
				if id := (agentID{machine, string(engine)}); overdue && w.setWatching(id, true) {
					machines.Go(func() {
						defer w.setWatching(id, false)
						w.watchMachine(ctx, id)
					})
				}
			}
		}
		_ = backoff.Sleep(ctx, outagePollInterval) // This coalesces Snapshots. The select above notices if ctx is done.
	}
}

// updateSilent brings the lists of unresponsive endpoints up to date with the services that have changed.
func updateSilent(silent map[string][]probe.Key, previous, snap *registry.Snapshot) {
	registry.ForEachChange(previous.Services, snap.Services, func(was, current *registry.Service) {
		if was != nil {
			delete(silent, was.Name)
		}
		if current == nil {
			return
		}
		for e := range current.Each() {
			if e.State == registry.StateSilent {
				silent[current.Name] = append(silent[current.Name], e.Key())
			}
		}
	})
}

// setWatching records whether an agent's machine is being watched, and reports whether that is a change.
func (w *OutageWatcher) setWatching(id agentID, watching bool) (changed bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	changed = w.watching[id] != watching
	if watching {
		w.watching[id] = true
	} else {
		delete(w.watching, id)
	}
	return changed
}

// overdue returns the keys of an agent's overdue registrations, and the time at which its last session began.
func (w *OutageWatcher) overdue(id agentID) (keys []probe.Key, session time.Time) {
	var latestSession int64
	for _, r := range w.Store.AgentRegistrations(id.machine, json.RawMessage(id.engine)) {
		if r.State == regstore.Overdue {
			keys = append(keys, probe.Key{ID: r.ID, Addr: r.Addr})
			latestSession = max(latestSession, r.Session)
		}
	}
	return keys, time.Unix(0, latestSession) // An agent numbers its sessions with its clock.
}

// watchMachine handles one suspected outage of a machine, from confirming it until the machine answers again.
func (w *OutageWatcher) watchMachine(ctx context.Context, id agentID) {
	began := time.Now()
	keys, session := w.overdue(id)
	for range outageConfirmations {
		if len(keys) == 0 || w.machineAnswers(ctx, keys) || !w.KnowledgeSince(began).MayTrustTiming() {
			_ = backoff.Sleep(ctx, time.Second) // There is no proven outage.
			return
		}
	}
	w.Logger.Info("machine is unreachable and has no connected agent", "address", id.machine, "endpoints", len(keys))
	marked := make(map[probe.Key]bool)
	defer func() {
		for key := range marked {
			// No registration may stay marked after the watch ends. This does not revive one that the watch has ended.
			w.Store.Observe(key, regstore.AnyRevision, regstore.MachineKeptRunning)
		}
	}()
	answering, returned := w.awaitReturn(ctx, id, marked)
	if !returned {
		return
	}
	stillOverdue := true
	withdraw := func() bool {
		stillOverdue = w.withdraw(id, marked)
		return stillOverdue
	}
	if w.hasNotRebooted(ctx, id, session, w.sampleEndpoints(answering, marked), began, withdraw) {
		w.Logger.Info("machine answers again and has not rebooted", "address", id.machine)
		return
	}
	if ctx.Err() != nil || !stillOverdue {
		return
	}
	w.Logger.Warn("machine answers again without its agent; its endpoints stay out of service until an agent confirms them",
		"address", id.machine, "endpoints", len(marked))
	for key := range marked {
		w.Store.Observe(key, regstore.AnyRevision, regstore.MachineRebooted)
	}
}

// withdraw withdraws the marked endpoints at this server. It reports false if none of them is overdue any longer,
// because the agent is back or another server has ended the registrations.
func (w *OutageWatcher) withdraw(id agentID, marked map[probe.Key]bool) (remaining bool) {
	keys, _ := w.overdue(id)
	for _, key := range keys {
		if marked[key] {
			w.Store.Observe(key, regstore.AnyRevision, regstore.MachineReturned)
			remaining = true
		}
	}
	return remaining
}

// machineAnswers tries a few of the machine's ports, preferring those that answered their last probe.
func (w *OutageWatcher) machineAnswers(ctx context.Context, keys []probe.Key) bool {
	var good, others []netip.AddrPort
	for _, key := range keys {
		if w.Evidence(key).Verdict == probe.Good {
			good = append(good, key.Addr)
		} else {
			others = append(others, key.Addr)
		}
	}
	if w.slots.Acquire(ctx, 1) != nil {
		return false
	}
	defer w.slots.Release(1)
	ctx, cancel := context.WithTimeout(ctx, machineProbeTimeout)
	defer cancel()
	return w.MachineAnswers(ctx, slices.Concat(good, others)[:min(len(keys), machineProbePorts)])
}

// awaitReturn marks the agent's overdue registrations as unconfirmed, and adds them to marked, until the machine
// answers again. It returns one of their endpoints, preferably one that answers. returned is false if there is no
// longer a reason to wait, because the agent is back or the registrations have ended.
func (w *OutageWatcher) awaitReturn(
	ctx context.Context,
	id agentID,
	marked map[probe.Key]bool,
) (_ probe.Key, returned bool) {
	since, lastProbe := time.Now(), time.Now()
	for ; ctx.Err() == nil; _ = backoff.Sleep(ctx, outagePollInterval) {
		keys, _ := w.overdue(id)
		if len(keys) == 0 {
			break
		}
		for _, key := range keys {
			marked[key] = true
			w.Store.Observe(key, regstore.AnyRevision, regstore.MachineUnreachable)
		}
		for _, key := range keys {
			if e := w.Evidence(key); e.Verdict == probe.Good && e.Since.After(since) {
				return key, true
			}
		}
		if time.Since(lastProbe) >= outageProbeInterval {
			if w.machineAnswers(ctx, keys) {
				return keys[0], true
			}
			lastProbe = time.Now()
		}
	}
	return probe.Key{}, false
}

// sampleEndpoints returns the endpoints to ask the other servers about, beginning with first. A single endpoint is not
// enough, because a container can be unhealthy on a machine that kept running. An endpoint that is never probed proves
// nothing.
func (w *OutageWatcher) sampleEndpoints(first probe.Key, all map[probe.Key]bool) []probe.Key {
	list := []probe.Key{first}
	for key := range all {
		if key != first && w.Evidence(key).Probed && len(list) < maxSampledEndpoints {
			list = append(list, key)
		}
	}
	return list
}

// hasNotRebooted looks for proof that a machine kept running during an outage that this server noticed at began. It
// returns false once all other servers have answered without any proof, or no registration is overdue any more. If some
// server cannot be asked, this server may be the one that was cut off, so it only calls withdraw and keeps asking.
func (w *OutageWatcher) hasNotRebooted(
	ctx context.Context,
	id agentID,
	session time.Time,
	sample []probe.Key,
	began time.Time,
	withdraw func() (stillOverdue bool),
) bool {
	for delay := outagePollInterval; ; delay = backoff.Next(delay, outagePollInterval, outageProbeInterval) {
		attempt := time.Now()
		proven, complete := w.askForProof(ctx, id, session, sample, began)
		switch {
		case proven:
			return true
		case !w.KnowledgeSince(attempt).MayTrustTiming(): // A server that was paused may have missed the answers.
		case complete, !withdraw():
			return false
		}
		if backoff.Sleep(ctx, delay) != nil {
			return false
		}
	}
}

// askForProof asks the agent and the other servers once. complete is false if some server could not be asked.
func (w *OutageWatcher) askForProof(
	ctx context.Context,
	id agentID,
	session time.Time,
	sample []probe.Key,
	began time.Time,
) (proven, complete bool) {
	pingCtx, cancel := context.WithTimeout(ctx, agentPingTimeout)
	defer cancel()
	if w.AgentAnswers(pingCtx, id.machine, session) {
		return true, true
	}
	for _, endpoint := range sample {
		// While some server does not answer, asking about further endpoints would only take longer.
		proven, complete = w.PeerReached(ctx, endpoint, time.Since(began))
		if proven || !complete {
			break
		}
	}
	return proven, complete
}

// AgentAnswers reports whether the last agent that had started on a machine by the given time still responds. It tries
// UDP and TCP at once, and returns when ctx is done at the latest.
func AgentAnswers(ctx context.Context, pool Pool, machine string, runningAt time.Time) bool {
	var agent *fleet.Member
	for _, m := range pool.Members() {
		wasRunningThere := m.Role == fleet.RoleAgent && m.Gossip.Addr().String() == machine && !m.Started.After(runningAt)
		if !wasRunningThere {
			continue
		}
		if agent == nil || m.Started.After(agent.Started) {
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
