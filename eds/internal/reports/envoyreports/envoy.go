package envoyreports

import (
	"fmt"
	"net/netip"
	"slices"
	"time"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/eds/internal/history"
	"github.com/rollcall-fleet/rollcall/eds/internal/xds/ledger"
	"github.com/rollcall-fleet/rollcall/internal/util/sanitize"
)

const (
	// overdueAfter is the silence after which a process has missed a report.
	overdueAfter = client.EnvoyReportEvery * 3 / 2
	// silentAfter is the silence after which a process no longer counts as running. It allows two reports to be lost.
	silentAfter = overdueAfter + 2*client.EnvoyReportEvery

	exitWindow     = 10 * time.Minute // How long exits are counted, and how long a silent Envoy is remembered.
	crashLoopExits = 3                // This many unexpected exits within exitWindow are a crash loop.
	recoveryPeriod = 2 * time.Minute  // A report that comes this long after the last exit ends a crash loop.

	// maxFileUsage is the share of its file limit at which an Envoy is running out. It is below 1 because an Envoy at its
	// limit keeps closing connections, so a sample rarely sees the limit itself.
	maxFileUsage = 0.9

	maxProcesses = 32  // Per Envoy.
	maxExits     = 600 // Per Envoy. It is one for each second of exitWindow.

	causeUnreported = "ended without a report, as when rollcall envoy run is killed"
)

// condition is whether an Envoy is failing, and how.
type condition int

const (
	working           condition = iota // Its reports show nothing wrong.
	crashLooping                       // It keeps exiting without being told to.
	outOfFiles                         // It has opened nearly as many files as it may.
	atConnectionLimit                  // It has refused connections in the last minute.
)

// process is one run of an Envoy.
type process struct {
	report          client.EnvoyReport // The latest one.
	firstAt, lastAt time.Time          // When its first and its latest report arrived.
	counted         uint64             // The sequence number of the latest outcomes.
}

// takeOutcomes removes the outcomes from a report, because they are too large to keep. It returns them unless they have
// been taken before.
func (p *process) takeOutcomes(r *client.EnvoyReport) map[string]client.OutcomeCounts {
	outcomes := r.Outcomes
	r.Outcomes = nil
	if outcomes == nil || outcomes.Sequence <= p.counted {
		return nil
	}
	p.counted = outcomes.Sequence
	return outcomes.Services
}

func (p *process) isRunning(now time.Time) bool {
	return p.report.Exit == nil && now.Sub(p.lastAt) < silentAfter
}

// envoy is the record of one Envoy. Once a report has been applied, it always has a process.
type envoy struct {
	key
	machine     string
	confirmedAt time.Time // When it was last known to be a client of the fleet.
	reportedAt  time.Time

	// Ordered by their first report. Several can run at once, because Envoys can share a listener's address.
	processes []*process
	exits     []time.Time // The unexpected ones, oldest first.
	lastCause string      // The cause of the last of exits.

	recorded      condition // The condition that the history has.
	recordedSince time.Time
}

func (e *envoy) hasExpired(now time.Time) bool { return now.Sub(e.reportedAt) >= exitWindow }

// label returns a phrase for the texts of findings, such as "edge on web-3 (10.0.0.7:443)".
func (e *envoy) label() string {
	return fmt.Sprintf("%s (%s)", ledger.Label(sanitize.Name(e.node), e.machine), netip.AddrPortFrom(e.addr, e.listener.Port()))
}

func (e *envoy) newest() *process { return e.processes[len(e.processes)-1] }

// wasStopped reports whether every process of the Envoy has exited because it was told to.
func (e *envoy) wasStopped() bool {
	return !slices.ContainsFunc(e.processes, func(p *process) bool {
		return p.report.Exit == nil || !p.report.Exit.Requested
	})
}

// apply adds a report to the record, and returns the entries for the history: one for each change of condition, and
// one for each unexpected exit before a crash loop. The exits within a loop would only crowd out how it began.
func (e *envoy) apply(now time.Time, r client.EnvoyReport) (changes []client.StateChange) {
	p := e.findOrAddProcess(now, r.Process)
	if p.report.Exit != nil { // This report is a duplicate, or the last one has overtaken it.
		return nil
	}
	p.report = r
	p.lastAt = now
	e.reportedAt = now

	exits := e.dropReplacedProcesses(now)
	if r.Exit != nil && !r.Exit.Requested {
		exits = append(exits, exit{now, sanitize.Clean(r.Exit.Cause)})
	}
	for _, exit := range exits {
		e.addExit(now, exit.cause)
		if e.recorded != crashLooping {
			entry := e.historyEntry(now, history.Exited, exit.cause)
			entry.At = exit.at
			changes = append(changes, entry)
		}
	}

	current, problem := e.diagnose(now)
	if current == e.recorded {
		return changes
	}
	e.recorded = current
	e.recordedSince = now
	if current == working {
		return append(changes, e.historyEntry(now, history.Recovered, "its reports no longer show a problem"))
	}
	return append(changes, e.historyEntry(now, history.Failing, problem))
}

func (e *envoy) findOrAddProcess(now time.Time, id string) *process {
	for _, p := range e.processes {
		if p.report.Process == id {
			return p
		}
	}
	if len(e.processes) == maxProcesses {
		e.processes = slices.Delete(e.processes, 0, 1)
	}
	p := &process{report: client.EnvoyReport{Process: id}, firstAt: now}
	e.processes = append(e.processes, p)
	return p
}

// exit is an unexpected exit of a process.
type exit struct {
	at    time.Time // For an exit that was never reported, the time of the last report.
	cause string
}

// dropReplacedProcesses forgets the processes that are overdue, and since whose last report another has started. It
// returns the exits of those that never reported one.
//
// A new process alone proves nothing, because the old one may still be running alongside it. Silence alone proves
// nothing either, because the network may be at fault.
func (e *envoy) dropReplacedProcesses(now time.Time) (exits []exit) {
	latestStart := e.newest().firstAt
	e.processes = slices.DeleteFunc(e.processes, func(p *process) bool {
		isOverdue := now.Sub(p.lastAt) >= overdueAfter
		if p.report.Exit != nil {
			return isOverdue
		}
		wasReplaced := isOverdue && latestStart.After(p.lastAt)
		if wasReplaced {
			exits = append(exits, exit{p.lastAt, causeUnreported})
		}
		return wasReplaced
	})
	return exits
}

func (e *envoy) addExit(now time.Time, cause string) {
	if len(e.exits) == maxExits {
		e.exits = slices.Delete(e.exits, 0, 1)
	}
	e.exits = append(e.exits, now)
	e.lastCause = cause
}

// countExits returns the number of unexpected exits within exitWindow.
func (e *envoy) countExits(now time.Time) (n int) {
	for _, at := range e.exits {
		if now.Sub(at) < exitWindow {
			n++
		}
	}
	return n
}

// diagnose returns the Envoy's condition, and a phrase that describes it. The first case that applies wins:
//
//	crashLooping       It has crashLoopExits exits, and has not reported recoveryPeriod after the last. An Envoy that
//	                   stays down therefore remains a problem until its exits leave exitWindow.
//	outOfFiles         A running process has used maxFileUsage of its file limit in the last minute.
//	atConnectionLimit  A running process has refused a connection in the last minute.
//	working            Anything else. Requests without a route are never a problem, because scanners send them all day.
func (e *envoy) diagnose(now time.Time) (c condition, problem string) {
	if exits := e.countExits(now); exits >= crashLoopExits {
		lastExit := e.exits[len(e.exits)-1]
		if e.reportedAt.Sub(lastExit) < recoveryPeriod {
			return crashLooping, fmt.Sprintf("keeps exiting: %d times in the last %.0f minutes (the last: %s); check its log",
				exits, exitWindow.Minutes(), e.lastCause)
		}
	}
	for _, p := range e.processes {
		if !p.isRunning(now) {
			continue
		}
		usage := p.report.Usage
		if usage.FileLimit > 0 && float64(usage.OpenFiles) >= maxFileUsage*float64(usage.FileLimit) {
			return outOfFiles, fmt.Sprintf("is running out of file descriptors (%d of %d open), without which it cannot "+
				"accept connections or reach endpoints; raise its limit (LimitNOFILE or ulimit -n)",
				usage.OpenFiles, usage.FileLimit)
		}
		if refused := usage.LastMinute.RefusedConnections; refused > 0 {
			return atConnectionLimit, fmt.Sprintf("cannot accept connections: it is at its limit, and refused %d "+
				"in the last minute; add an Envoy, or find the caller that holds the connections", refused)
		}
	}
	return working, ""
}

// view returns the Envoy as the API shows it. The usage is that of its newest running process, if it has one.
func (e *envoy) view(now time.Time) client.ReportedEnvoy {
	shown := e.newest()
	for _, p := range e.processes {
		if p.isRunning(now) {
			shown = p
		}
	}
	v := client.ReportedEnvoy{
		Node:     sanitize.Name(e.node),
		Address:  e.addr,
		Machine:  e.machine,
		Listener: sanitize.Clean(e.listener.String()),
		Reported: e.reportedAt,
		Running:  shown.isRunning(now),
		Usage:    shown.report.Usage,
		Exits:    e.countExits(now),
	}
	if v.Exits > 0 {
		v.LastExit = e.lastCause
	}
	if current, problem := e.diagnose(now); current != working {
		v.Problem = problem
		v.ProblemSince = e.recordedSince
	}
	return v
}

func (e *envoy) historyEntry(now time.Time, state, cause string) client.StateChange {
	v := e.view(now)
	return client.StateChange{
		At:     now,
		Kind:   history.KindEnvoy,
		Envoy:  Name(v),
		State:  state,
		Served: state == history.Recovered && v.Running,
		Cause:  cause,
	}
}
