package probe

import (
	"net/netip"
	"slices"
	"time"

	"github.com/rollcall-fleet/rollcall/fleet"
)

// This file tracks how widespread a silence is, which decides how much one endpoint's timeouts prove. It uses four terms:
//
//	Term      Applies to   Meaning
//	overdue   an endpoint  The pending response is taking longer than usual. A machine is overdue if an endpoint is.
//	slow      an endpoint  It is overdue, or a probe timed out recently.
//	quiet     a machine    A response became overdue, and the machine has given no sign of life since.
//	vanished  a machine    It is quiet, and a search (see vanish.go) has found no sign of life either.
//
// A machine is in one of three states, and a vanished machine also counts as quiet:
//
//	From              Event                                     To          Function
//	responding        an overdue response without sign of life  quiet       markQuiet
//	quiet             the search finds nothing                  vanished    onMachineVanished
//	quiet, vanished   any sign of life                          responding  markAlive
//
// For an endpoint with a gossip port, the first row applies only if onOverdue may start a search: the endpoint was healthy,
// no other inquiry about it is running, and few other machines are overdue.
//
// Every probe reads the sums below, so they are updated by difference and never recomputed. These invariants hold
// between two events of the loop:
//
//	Sum                    Equals                                     Kept by
//	machine.timeouts       the timeoutStatus of its watchers          setTimeoutStatus
//	loop.timeouts          the timeoutStatus of all watchers          setTimeoutStatus
//	machine.contribution   what machine.counts returns                updateContribution
//	loop.machineCounts     the contribution of all machines           updateContribution

// machine is the state that all watchers of one IP address share. The endpoints of a machine fail together when it
// loses its power or network, so their timeouts are one observation and not many. The prober's event loop owns it.
type machine struct {
	addr         netip.Addr
	watchers     []*watcher    // The watchers that refer to it.
	timeouts     timeoutCounts // The sum over those watchers.
	contribution machineCounts // What loop.machineCounts currently includes for this machine.

	lastSignOfLife time.Time // The last sign of life, which may have come from the kernel and not from a process.
	quietSince     time.Time // Since when a response is overdue without any sign of life. Zero if none is.
	vanished       bool      // A search has found no sign of life, and there has been none since.
	searcher       *watcher  // The watcher that started the last search. It may have ended.
}

func (m *machine) isQuiet() bool { return !m.quietSince.IsZero() }

// isBeingSearched reports whether a search for a sign of life is running.
func (m *machine) isBeingSearched() bool {
	return m.searcher != nil && m.searcher.inquiry != nil && m.searcher.inquiry.kind == eventHostResult
}

// machineCounts is like timeoutCounts, but counts each machine once. It only covers machines with an endpoint that is
// expected to answer.
type machineCounts struct {
	total   int
	overdue int // Machines from which a response is overdue.
	quiet   int // Machines that have given no sign of life since a response became overdue.
	// The sum of the machines' shares of slow endpoints, in thousandths. It is an integer so that rounding errors do not
	// accumulate.
	slowPermille int
}

// permille is a machine's part of machineCounts.slowPermille if all its endpoints are slow.
const permille = 1000

func (c machineCounts) plus(other machineCounts) machineCounts {
	return machineCounts{
		total:        c.total + other.total,
		overdue:      c.overdue + other.overdue,
		quiet:        c.quiet + other.quiet,
		slowPermille: c.slowPermille + other.slowPermille,
	}
}

func (c machineCounts) minus(other machineCounts) machineCounts {
	return machineCounts{
		total:        c.total - other.total,
		overdue:      c.overdue - other.overdue,
		quiet:        c.quiet - other.quiet,
		slowPermille: c.slowPermille - other.slowPermille,
	}
}

// counts returns the machineCounts of m alone. They are zero if none of its endpoints is expected to answer.
func (m *machine) counts() machineCounts {
	if m.timeouts.total == 0 {
		return machineCounts{}
	}
	return machineCounts{
		total:        1,
		overdue:      boolToInt(m.timeouts.overdue > 0),
		quiet:        boolToInt(m.isQuiet()),
		slowPermille: permille * m.timeouts.slow / m.timeouts.total,
	}
}

// machineAddr returns the address of the machine to which t's probes are sent. With ProbeNone that is the member's
// machine, which may differ from the endpoint's.
func (t *Target) machineAddr() netip.Addr {
	if t.Kind == fleet.ProbeNone && t.Gossip.IsValid() {
		return t.Gossip.Addr()
	}
	return t.Addr.Addr()
}

// joinMachine links a new watcher and its machine. The watcher must later be passed to leaveMachine.
func (l *loop) joinMachine(w *watcher) {
	addr := w.target.machineAddr()
	m := l.machines[addr]
	if m == nil {
		m = &machine{addr: addr}
		l.machines[addr] = m
	}
	m.watchers = append(m.watchers, w)
	w.machine = m
}

// leaveMachine unlinks a watcher, whose timeoutStatus must be zero by now. A machine therefore contributes nothing when
// it is deleted with its last watcher.
func (l *loop) leaveMachine(w *watcher) {
	m := w.machine
	m.watchers = slices.DeleteFunc(m.watchers, func(other *watcher) bool { return other == w })
	if len(m.watchers) == 0 {
		delete(l.machines, m.addr)
	}
}

// updateContribution must be called after every change to m.timeouts or m.quietSince.
func (l *loop) updateContribution(m *machine) {
	counts := m.counts()
	l.machineCounts = l.machineCounts.minus(m.contribution).plus(counts)
	m.contribution = counts
}

// markQuiet records that a response from m is overdue, and that there is no other sign of life from it.
func (l *loop) markQuiet(m *machine, now time.Time) {
	if !m.isQuiet() {
		m.quietSince = now
		l.updateContribution(m)
	}
}

// markAlive records a sign of life from m, which ends the search for one.
func (l *loop) markAlive(m *machine, now time.Time) {
	m.lastSignOfLife = now
	if !m.isQuiet() {
		return
	}
	wasExpectedToAnswer := m.contribution.total > 0
	if wasExpectedToAnswer && now.Sub(m.quietSince) >= minRetransmitTimeout {
		l.outageAt = now // Other silences that began before now may have the same cause. See onHostResult.
	}
	if m.isBeingSearched() {
		m.searcher.cancelInquiry()
	}
	m.quietSince = time.Time{}
	m.vanished = false
	m.searcher = nil
	l.updateContribution(m)
}

// isSignOfLife reports whether an event of this kind shows that a packet has arrived from the endpoint's machine.
// eventBroken does not, because the local kernel also breaks a connection whose packets are not acknowledged.
func (kind eventKind) isSignOfLife() bool {
	switch kind {
	case eventConnected, eventRefused, eventNoStream, eventResponseStarted, eventResponse, eventClosed:
		return true
	default:
		return false
	}
}

// setTimeoutStatus replaces w's contribution to the counts of its machine and of the loop.
func (w *watcher) setTimeoutStatus(status timeoutStatus) {
	if status == w.timeoutStatus {
		return
	}
	w.loop.timeouts.update(w.timeoutStatus, status)
	w.machine.timeouts.update(w.timeoutStatus, status)
	w.timeoutStatus = status
	w.loop.updateContribution(w.machine)
}

// otherMachines returns the counts of all machines except w's.
func (w *watcher) otherMachines() machineCounts {
	return w.loop.machineCounts.minus(w.machine.contribution)
}

// slowShare returns a fraction that says how widespread timeouts are. The larger it is, the less w's own timeouts prove.
//
//	w's machine                     The share of slow endpoints among   Because
//	is quiet, and there are others  the other machines, on average      its neighbours' timeouts have the same cause
//	otherwise                       all other endpoints                 slow neighbours show that the machine is busy
func (w *watcher) slowShare() float64 {
	if others := w.otherMachines(); w.machine.isQuiet() && others.total > 0 {
		return float64(others.slowPermille) / float64(permille*others.total)
	}
	return w.loop.timeouts.slowShare(w.timeoutStatus)
}
