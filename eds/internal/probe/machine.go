package probe

import (
	"net/netip"
	"slices"
	"time"

	"github.com/rollcall-fleet/rollcall/fleet"
)

// machine is the state that all watchers of one IP address share. The endpoints of a machine fail together when it
// loses its power or network, so their timeouts are one observation and not many. The prober's event loop owns it.
type machine struct {
	addr     netip.Addr
	watchers []*watcher    // The watchers that refer to it.
	timeouts timeoutCounts // The sum over those watchers.
	counts   machineCounts // This machine's contribution to loop.machineCounts.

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
	slow    int // The sum of the machines' shares of slow endpoints, in units of 1/wholeMachine.
}

// wholeMachine is a machine's part of machineCounts.slow if all its endpoints are slow. The sum is an integer so that
// rounding errors do not accumulate.
const wholeMachine = 1000

// plus returns c with n times other added to it.
func (c machineCounts) plus(n int, other machineCounts) machineCounts {
	return machineCounts{
		total:   c.total + n*other.total,
		overdue: c.overdue + n*other.overdue,
		quiet:   c.quiet + n*other.quiet,
		slow:    c.slow + n*other.slow,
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

func (l *loop) leaveMachine(w *watcher) {
	m := w.machine
	m.watchers = slices.DeleteFunc(m.watchers, func(other *watcher) bool { return other == w })
	if len(m.watchers) == 0 {
		delete(l.machines, m.addr)
	}
}

// recount updates m's contribution to l.machineCounts.
func (l *loop) recount(m *machine) {
	var counts machineCounts
	if m.timeouts.total > 0 {
		counts = machineCounts{
			total:   1,
			overdue: boolToInt(m.timeouts.overdue > 0),
			quiet:   boolToInt(m.isQuiet()),
			slow:    wholeMachine * m.timeouts.slow / m.timeouts.total,
		}
	}
	l.machineCounts, m.counts = l.machineCounts.plus(-1, m.counts).plus(1, counts), counts
}

// markQuiet records that a response from m is overdue, and that there is no other sign of life from it.
func (l *loop) markQuiet(m *machine, now time.Time) {
	if !m.isQuiet() {
		m.quietSince = now
		l.recount(m)
	}
}

// markAlive records a sign of life from m, which ends the search for one.
func (l *loop) markAlive(m *machine, now time.Time) {
	m.lastSignOfLife = now
	if !m.isQuiet() {
		return
	}
	if m.counts.quiet > 0 && now.Sub(m.quietSince) >= minRetransmitTimeout {
		l.outageAt = now
	}
	if m.isBeingSearched() {
		m.searcher.cancelInquiry()
	}
	m.quietSince, m.vanished, m.searcher = time.Time{}, false, nil
	l.recount(m)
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
	w.loop.recount(w.machine)
}

// otherMachines returns the counts of all machines except w's.
func (w *watcher) otherMachines() machineCounts {
	return w.loop.machineCounts.plus(-1, w.machine.counts)
}

// slowShare returns a fraction that says how widespread timeouts are. The larger it is, the less w's own timeouts prove.
//
// While w's machine gives signs of life, all other endpoints count, because slow neighbours show that the machine is
// busy. Once it is quiet, the neighbours' timeouts have the same cause as w's, so only the other machines count.
func (w *watcher) slowShare() float64 {
	if others := w.otherMachines(); w.machine.isQuiet() && others.total > 0 {
		return float64(others.slow) / float64(wholeMachine*others.total)
	}
	return w.loop.timeouts.slowShare(w.timeoutStatus)
}
