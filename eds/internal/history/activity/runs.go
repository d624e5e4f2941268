package activity

import (
	"cmp"
	"net/netip"
	"slices"
	"time"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/eds/internal/history"
	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
	"github.com/rollcall-fleet/rollcall/internal/util/cmpx"
)

// run is a period in which one process was present as an endpoint. Overrides and failing health checks do not end it. A
// process that goes and returns has several runs.
type run struct {
	service, version, machineTag string
	address                      netip.AddrPort
	machine                      string // Set by Find.

	came time.Time // Zero if the run began before the oldest entry.
	went time.Time // Zero while the run lasts.

	starting bool      // The process has not passed its health check yet.
	passed   time.Time // When it first passed. Zero unless it was starting before.

	isReturn bool // An earlier run was of the same process.
	returns  bool // A later run is of the same process.
	stopped  bool // The process shut down normally.
	silent   bool // Its machine stopped answering.
	shutDown bool // Its agent announced that the machine was shutting down.

	crashed bool // Its ports refused connections, or its process exited, before it was known to be stopping.

	hasNoShare   bool // A split gives it no requests.
	isRolledBack bool // It has had no share since a ramp was rolled back.

	endCause string
	// The entries at which the process began to fail its checks or requests, and recovered, in turn.
	troubles []client.StateChange

	cameInReboot, wentInReboot           bool // Set by findReboots.
	isSuccessor, isReplaced, addsVersion bool // Set by findDeploys.
}

func (r *run) hasEnded() bool { return !r.went.IsZero() }

func (r *run) isUnmatchedNewcomer() bool { return !r.came.IsZero() && !r.isReturn && !r.isSuccessor }

// arrived returns when the process could first serve, or when it came if it never could.
func (r *run) arrived() time.Time { return cmpx.Later(r.came, r.passed) }

type processKey struct {
	service, id string
	address     netip.AddrPort
}

// runsOf converts entries, newest first, to runs in the order of their beginning. It ignores endpoints from manual lists,
// which have no process.
func runsOf(entries []client.StateChange) []*run {
	var runs []*run
	latest := make(map[processKey]*run)
	for _, e := range slices.Backward(entries) {
		if e.Kind == history.KindRamp && e.State == history.RolledBack {
			markRolledBack(runs, e.Service)
		}
		if e.Kind != history.KindEndpoint || e.ID == "" {
			continue
		}
		key := processKey{e.Service, e.ID, e.Host}
		r := latest[key]
		isFailing := e.State == registry.StateUnhealthy || e.State == registry.StateRefusing
		switch {
		case isPresent(e.State) && (r == nil || r.hasEnded()):
			r = beginRun(e, r)
		case isPresent(e.State) && r.starting:
			r.starting, r.passed = false, e.At
		case r == nil && isFailing:
			// A broken release never passes its check, but it shows that its machine is up and may replace a process.
			r = beginRun(e, nil)
			r.starting = true
		case r == nil && isGone(e.State):
			r = newRun(e)
		case r == nil:
			continue
		}
		if r != latest[key] {
			latest[key] = r
			runs = append(runs, r)
		}
		r.shutDown = r.shutDown || registry.IsShutdownCause(e.Cause)
		isStillStarting := r.starting && isFailing // It may not have opened its port yet.
		if isGone(e.State) && !isStillStarting {
			r.end(e)
		}
		r.trackTrouble(e)
		r.hasNoShare = e.CauseCode == client.CauseNoShare
		r.isRolledBack = r.isRolledBack && !e.Served
	}
	slices.SortStableFunc(runs, func(a, b *run) int { return a.came.Compare(b.came) })
	return runs
}

// markRolledBack marks the runs that get no requests because a ramp was rolled back. The history records the loss of their
// share before it records the rollback, so hasNoShare is already set.
func markRolledBack(runs []*run, service string) {
	for _, r := range runs {
		if r.service == service && r.hasNoShare && !r.hasEnded() {
			r.isRolledBack = true
		}
	}
}

// unrecordedRuns returns a run for each healthy endpoint of a service that is not among the recorded runs, because its
// entries were evicted.
func unrecordedRuns(endpoints []*registry.Endpoint, recorded []*run) []*run {
	isRecorded := make(map[netip.AddrPort]bool)
	for _, r := range recorded {
		isRecorded[r.address] = true
	}
	var runs []*run
	for _, e := range endpoints {
		if e.State == registry.StateHealthy && !isRecorded[e.Addr] {
			runs = append(runs, &run{version: e.Tags["version"], came: e.Since})
		}
	}
	return runs
}

func newRun(e client.StateChange) *run {
	return &run{service: e.Service, version: e.Version, machineTag: e.Machine, address: e.Host}
}

// beginRun returns the run that begins with e. previous is the last run with the same process ID, or nil.
func beginRun(e client.StateChange, previous *run) *run {
	r := newRun(e)
	r.came = e.At
	// An application can register under the same ID after a restart, which a shutdown or another version reveals.
	if previous != nil && !previous.starting && !previous.stopped && previous.version == r.version {
		previous.returns, r.isReturn = true, true
	}
	return r
}

// end records an entry that says that the process is gone. Several can follow each other, such as dead and then left.
func (r *run) end(e client.StateChange) {
	if !r.hasEnded() {
		r.went, r.endCause = e.At, e.Cause
		r.crashed = e.State == registry.StateDead || e.State == registry.StateRefusing
	}
	r.version = cmp.Or(r.version, e.Version)
	r.stopped = r.stopped || e.State == registry.StateDraining || e.State == registry.StateLeft
	r.silent = r.silent || e.State == registry.StateSilent
}

// trackTrouble records an entry at which a running process begins to fail, or recovers.
func (r *run) trackTrouble(e client.StateChange) {
	if r.starting || r.hasEnded() {
		return
	}
	works := e.Failing == "" && isPresent(e.State)
	if worked := len(r.troubles)%2 == 0; works != worked {
		r.troubles = append(r.troubles, e)
	}
}

func isPresent(state string) bool {
	return state == registry.StateHealthy || state == registry.StateUnprobed || state == registry.StateDamped
}

func isGone(state string) bool {
	switch state {
	case registry.StateDraining, registry.StateLeft, registry.StateDead, registry.StateRefusing, registry.StateSilent:
		return true
	default:
		return state == registry.StateUnknown // The server has forgotten the process.
	}
}
