package regstore

import "time"

// This file decides whether a registration is alive. It has no clock and no I/O. observe.go applies its results.

// Observation is something that a server has found out about a registration. The table above transition has the effects.
type Observation int

// Observations about the endpoint.
const (
	PortRefused     Observation = iota + 1 // The port has refused a connection, so another process may have it by now.
	TimedOut                               // The endpoint does not answer this server.
	LongUnreachable                        // The endpoint has timed out for so long that its machine may be gone.
	ProcessExited                          // The agent reports that the process has exited.
	Drained                                // No client has a request in flight to the endpoint any more.
	// Evicted means that the endpoint has been out of service for too long, or that its machine was revoked. Unlike a
	// deregistration, this loses against a registration that this server has not received yet.
	Evicted

	// The second opinion of the other EDS servers, after this server has failed to connect.

	NoPeers    // There is no other server to ask.
	Reached    // Another server has connected to the endpoint.
	NotReached // Every live server has tried and failed.
	Unanswered // Some server could not be asked.

	// Observations about the endpoint's agent and its machine.

	AgentAbsent        // The agent does not check the endpoint, so the EDS servers have to.
	AgentMoved         // The agent has moved from loopback to a real address, and registers its endpoints there.
	MachineVanished    // The agent has stopped responding, and so has everything else on its machine.
	MachineUnreachable // The machine is unreachable while its agent is not connected, so it may be rebooting.
	MachineReturned    // The machine answers again, and it is not yet known whether it has rebooted.
	MachineKeptRunning // The outage is over, and is no reason to doubt the machine's ports.
	MachineRebooted    // Neither the agent nor another server has proof that the machine kept running.

	// Observations that only the Store makes.

	renewalArrived // A request that is open at this server has renewed the lease.
	leaseExpired   // The TTL has passed without a renewal.
	deregistered   // A request has ended the registration, here or at another server.
	renewedHere    // Another server calls the registration overdue or lost, but its renewals arrive here.
	servedHere     // Another server calls the registration lost, but this server gives traffic to its endpoint.
	agentLockedOut // A gossip key was removed, and the agent has not proved that it has another.
	agentNeverCame // No agent has confirmed a container from this server's disk. See restored.go and awaitagents.go.
)

// liveness is everything that an Observation can change.
type liveness struct {
	// These fields of the Registration are saved and replicated.
	state    State
	since    time.Time
	vanished bool

	// The other fields are local to this server.
	refusedAt time.Time // See leaseClock.
	doubts
}

// doubts are this server's reasons to distrust an active registration. The fault may be at this server, so they are
// neither saved nor replicated.
//
// A firewall that rejects this server's connections makes every port look closed, and also keeps this server from
// asking the others. After a refusal without a second opinion, the endpoint is therefore only suspected: this server
// treats the registration as ended, and keeps asking.
//
// A machine that was unreachable while its agent was not connected may have rebooted, and its ports may now belong to
// other containers. agentserver.OutageWatcher reports the stages of such an outage.
type doubts struct {
	suspectedAt        time.Time // When the port refused a connection without confirmation. Zero if it is not suspected.
	denials            uint8     // Consecutive NotReached opinions since then. It stays below denialsToConfirm.
	lacksSecondOpinion bool      // No other server has confirmed the last failure, although there are some.

	outage      outageStage
	withdrawnAt time.Time // When outage became withdrawn.
}

// outageStage says how far this server distrusts an overdue registration whose machine was unreachable.
type outageStage uint8

const (
	noOutage    outageStage = iota
	unconfirmed             // A successful probe does not bring the endpoint back.
	withdrawn               // This server treats the registration as ended, so that not even the guard keeps its endpoint.
)

// denialsToConfirm is how many times in a row the other servers must fail to reach a suspected endpoint. One is not
// enough, because a server that has just come back may not have received the registration yet.
const denialsToConfirm = 5

// circumstances are the other facts on which a transition depends.
type circumstances struct {
	now       time.Time
	writer    writer
	isHeld    bool // The application or its agent keeps a request open to this server.
	hasOwnTTL bool // The application has chosen its TTL, and does not register again after a refusal. See Lease.
	viaAgent  bool
}

// writer says which server wrote the current version of a registration, and therefore receives its renewals.
type writer int

const (
	thisServer writer = iota
	livePeer
	absentPeer // Also an earlier process of this server.
)

// transition returns the liveness of a registration after an observation. isNewVersion says that the result has to be
// stamped and replicated. The first row that matches applies, and an observation without one changes nothing. "Active"
// means Renewed or Overdue, and neither suspected nor withdrawn.
//
//	Observation         From                 Condition                       To
//	renewalArrived      Overdue, active                                      Renewed
//	leaseExpired        Renewed              a refusal is remembered         as for a refusal (*)
//	                    Renewed                                              Overdue
//	PortRefused         Renewed, active      it has its own TTL              the refusal is remembered
//	                    active                                               as for a refusal (*)
//	TimedOut            Renewed, via agent   its writer is absent, not held  Overdue
//	LongUnreachable     Overdue              no live peer wrote it           Lost
//	ProcessExited       Renewed, Overdue                                     Gone
//	                    Gone, vanished                                       Gone
//	any second opinion  not suspected                                        the opinion is remembered
//	Unanswered          suspected                                            the denials start again
//	Reached             suspected                                            not suspected
//	NotReached          suspected            it is not the fifth in a row    one more denial
//	NotReached, NoPeers suspected                                            Gone
//	AgentAbsent         Renewed              this server wrote it, not held  Overdue
//	MachineVanished     Renewed, Overdue     the same, and not vanished yet  Overdue, vanished
//	AgentMoved          Renewed, Overdue     no live peer wrote it, not held Left
//	                    Gone, vanished       the same                        Left
//	agentLockedOut      Overdue, via agent   no live peer wrote it           Gone
//	MachineUnreachable  Overdue, no outage                                   unconfirmed
//	MachineReturned     unconfirmed                                          withdrawn
//	MachineKeptRunning  any                                                  no outage
//	MachineRebooted     in an outage                                         Gone, vanished
//	agentNeverCame      Renewed, Overdue                                     Gone, vanished
//	renewedHere         Overdue, Lost                                        Renewed
//	servedHere          Lost                                                 Overdue
//	deregistered        not deregistered                                     Leaving
//	Evicted             not deregistered                                     Left
//	Drained             Leaving                                              Left
//
// (*) The endpoint is suspected if the last second opinion was Unanswered. Otherwise the registration is Gone.
//
// No observation makes a registration active again once it is Gone, Leaving or Left. Only a request does, with a new ID.
func transition(l liveness, o Observation, c circumstances) (next liveness, isNewVersion bool) {
	mayReportAgent := c.writer == thisServer && !c.isHeld
	switch o {
	case renewalArrived:
		if l.state == Overdue && l.isActive() {
			return l.enter(Renewed, c.now), true
		}
	case leaseExpired:
		if l.state == Renewed && !l.refusedAt.IsZero() {
			return l.afterRefusal(c.now)
		}
		if l.state == Renewed {
			return l.enter(Overdue, c.now), true
		}
	case PortRefused:
		if l.isActive() && l.state == Renewed && c.hasOwnTTL {
			l.refusedAt = c.now
		} else if l.isActive() {
			return l.afterRefusal(c.now)
		}
	case TimedOut:
		// No server is known to hold the agent's connection, and a machine can reboot before the lease expires.
		isUnwatched := c.viaAgent && c.writer == absentPeer && !c.isHeld
		if l.state == Renewed && isUnwatched {
			return l.enter(Overdue, c.now), true
		}
	case LongUnreachable:
		if l.state == Overdue && c.writer != livePeer {
			return l.enter(Lost, c.now), true
		}
	case ProcessExited:
		if !l.state.isEnded() || l.hasEndedUnconfirmed() {
			return l.enter(Gone, c.now), true
		}
	case NoPeers, Reached, NotReached, Unanswered:
		return l.afterSecondOpinion(o, c.now)
	case AgentAbsent:
		if mayReportAgent && l.state == Renewed {
			return l.enter(Overdue, c.now), true
		}
	case MachineVanished:
		isNews := l.state == Renewed || (l.state == Overdue && !l.vanished)
		if mayReportAgent && isNews {
			return l.enterVanished(Overdue, c.now), true
		}
	case AgentMoved:
		mayBeRunning := !l.state.isEnded() || l.hasEndedUnconfirmed()
		if mayBeRunning && c.writer != livePeer && !c.isHeld {
			return l.enter(Left, c.now), true
		}
	case agentLockedOut:
		if l.state == Overdue && c.viaAgent && c.writer != livePeer {
			return l.enter(Gone, c.now), true
		}
	case MachineUnreachable:
		if l.state == Overdue && l.outage == noOutage {
			l.outage = unconfirmed
		}
	case MachineReturned:
		if l.outage == unconfirmed {
			l.outage = withdrawn
			l.withdrawnAt = c.now.UTC()
		}
	case MachineKeptRunning:
		l.doubts = l.withoutOutage()
	case MachineRebooted:
		if l.outage != noOutage {
			return l.enterVanished(Gone, c.now), true
		}
	case agentNeverCame:
		if !l.state.isEnded() {
			return l.enterVanished(Gone, c.now), true
		}
	case renewedHere:
		if l.state == Overdue || l.state == Lost {
			return l.enter(Renewed, c.now), true
		}
	case servedHere:
		if l.state == Lost {
			return l.enter(Overdue, c.now), true
		}
	case deregistered:
		if !l.state.isDeregistered() {
			return l.enter(Leaving, c.now), true
		}
	case Evicted:
		if !l.state.isDeregistered() {
			return l.enter(Left, c.now), true
		}
	case Drained:
		if l.state == Leaving {
			return l.enter(Left, c.now), true
		}
	}
	return l, false
}

func (l liveness) afterRefusal(now time.Time) (next liveness, isNewVersion bool) {
	if !l.lacksSecondOpinion {
		return l.enter(Gone, now), true
	}
	l.suspectedAt = now.UTC()
	l.denials = 0
	l.refusedAt = time.Time{}
	return l, false
}

func (l liveness) afterSecondOpinion(opinion Observation, now time.Time) (next liveness, isNewVersion bool) {
	switch {
	case !l.isSuspected():
		l.lacksSecondOpinion = opinion == Unanswered
	case opinion == Unanswered:
		l.denials = 0
	case opinion == Reached:
		// lacksSecondOpinion stays set, because the prober may still have its old result.
		l.suspectedAt = time.Time{}
		l.denials = 0
	case opinion == NotReached && l.denials+1 < denialsToConfirm:
		l.denials++
	default:
		return l.enter(Gone, now), true
	}
	return l, false
}

// enter returns l in another state.
func (l liveness) enter(state State, now time.Time) liveness {
	since := now
	if state == Gone && !l.refusedAt.IsZero() {
		since = l.refusedAt // Anything that answered after the refusal may be another process.
	}
	return liveness{state: state, since: since.UTC(), doubts: l.remainingIn(state)}
}

// enterVanished returns l in another state, because of what has happened to its whole machine.
func (l liveness) enterVanished(state State, now time.Time) liveness {
	return liveness{state: state, since: now.UTC(), vanished: true, doubts: l.remainingIn(state)}
}

func (l liveness) isActive() bool {
	return !l.state.isEnded() && !l.isSuspected() && l.outage != withdrawn
}

// hasEndedUnconfirmed reports whether the registration has ended because its port may belong to another container, and
// no agent has reported on the machine since.
func (l liveness) hasEndedUnconfirmed() bool { return l.state == Gone && l.vanished }

func (d doubts) isSuspected() bool { return !d.suspectedAt.IsZero() }

// remainingIn returns the doubts that still apply once the same process's registration is in the given state.
func (d doubts) remainingIn(state State) doubts {
	switch {
	case state.isEnded():
		return doubts{}
	case state == Renewed:
		return d.withoutOutage()
	default:
		return d
	}
}

func (d doubts) withoutOutage() doubts {
	d.outage = noOutage
	d.withdrawnAt = time.Time{}
	return d
}

// view returns the registration as this server's registry should see it.
func (d doubts) view(r Registration) Registration {
	switch {
	case d.outage == withdrawn:
		r.State = Gone
		r.Since = d.withdrawnAt
		r.Vanished = true
	case d.isSuspected():
		r.State = Gone
		r.Since = d.suspectedAt
		r.Vanished = false
	}
	return r
}
