package main

import (
	"fmt"
	"regexp"
	"slices"
	"time"
)

// kind is a kind of fault. Operators' writes count as faults too.
type kind string

const (
	killEndpoint    kind = "kill endpoint"
	restartEndpoint kind = "restart endpoint" // With SIGTERM, as in a deployment.
	killAgent       kind = "kill agent"
	killEnvoy       kind = "kill Envoy"
	killServer      kind = "kill server"
	killMachine     kind = "kill machine" // A machine with endpoints loses power.

	pauseEndpoint    kind = "pause endpoint"
	pauseAgent       kind = "pause agent"
	pauseEnvoy       kind = "pause Envoy"
	pauseServer      kind = "pause server"
	pauseServerTwice kind = "pause server twice" // The second pause begins while the server is catching up.

	killContainer    kind = "kill container"    // The same container is then started again.
	replaceContainer kind = "replace container" // With `rollcall stop`, and then a new container.
	pauseContainer   kind = "pause container"

	partitionMachine      kind = "partition machine"               // From all other machines.
	partitionServer       kind = "partition server"                // From all other machines.
	partitionFromPeers    kind = "partition server from servers"   // It still reaches endpoints and Envoys.
	partitionFromUpstream kind = "partition server from a machine" // Only the link between the two fails.
	partitionEnvoy        kind = "partition Envoy from servers"    // It still reaches the endpoints.

	loseDatabase kind = "lose data directory" // The server's machine keeps its credentials.
	loseDisk     kind = "lose whole disk"     // The server's machine must join again.

	revokeUpstream kind = "revoke upstream machine"
	revokeEnvoy    kind = "revoke Envoy machine"
	revokeOperator kind = "revoke operator machine"
	revokeServer   kind = "revoke server machine"

	overrideEndpoint  kind = "write override"
	undoOverride      kind = "write undo"
	drainMachine      kind = "write machine drain"
	undrainMachine    kind = "write machine undrain"
	conflictingWrites kind = "write on both sides of a partition"
)

var allKinds = []kind{
	killEndpoint, restartEndpoint, killAgent, killEnvoy, killServer, killMachine,
	pauseEndpoint, pauseAgent, pauseEnvoy, pauseServer, pauseServerTwice,
	killContainer, replaceContainer, pauseContainer,
	partitionMachine, partitionServer, partitionFromPeers, partitionFromUpstream, partitionEnvoy,
	loseDatabase, loseDisk,
	revokeUpstream, revokeEnvoy, revokeOperator, revokeServer,
	overrideEndpoint, undoOverride, drainMachine, undrainMachine, conflictingWrites,
}

// kindsMatching returns the kinds whose name matches a regular expression. It is an error if there are none.
func kindsMatching(pattern string) ([]kind, error) {
	wanted, err := regexp.Compile(pattern)
	if err != nil {
		return nil, fmt.Errorf("-faults: %w", err)
	}
	kinds := slices.DeleteFunc(slices.Clone(allKinds), func(k kind) bool { return !wanted.MatchString(string(k)) })
	if len(kinds) == 0 {
		return nil, fmt.Errorf("-faults %q matches none of %q", pattern, allKinds)
	}
	return kinds, nil
}

// fault is one fault with its targets. Which fields are set depends on the kind.
type fault struct {
	kind kind
	// The machine on which the fault happens. For a write, it is the EDS server that receives it.
	machine machine
	// The far side of a partition, the machine that is drained, or the EDS server that receives a revocation or the
	// later of two conflicting writes.
	other    machine
	endpoint int // An index into model.endpoints.
	port     int // The port on which that endpoint starts again.
	target   target
	override override
	hold     time.Duration // How long to wait after the fault has begun, before the round takes its next step.
}

// machines returns the machines that the fault disturbs or relies on.
func (f fault) machines() []machine {
	switch f.kind {
	case conflictingWrites, revokeUpstream, revokeEnvoy, revokeOperator, revokeServer:
		return []machine{f.machine, f.other}
	default:
		return []machine{f.machine}
	}
}

// isWrite reports whether the fault is a single write by an operator.
func (f fault) isWrite() bool {
	return slices.Contains([]kind{overrideEndpoint, undoOverride, drainMachine, undrainMachine}, f.kind)
}

// isOnContainer reports whether the fault's endpoint must be a container.
func (f fault) isOnContainer() bool {
	return slices.Contains([]kind{killContainer, replaceContainer, pauseContainer}, f.kind)
}

// isServerPartition reports whether the fault leaves an EDS server running, but cuts some of its links.
func (f fault) isServerPartition() bool {
	return slices.Contains([]kind{partitionServer, partitionFromPeers, partitionFromUpstream}, f.kind)
}

// canOverlap reports whether two faults can be in one round. They must be on different machines, except that an
// operator may write to a partitioned server. A write to a server that then loses its disk could rightly be lost.
func canOverlap(a, b fault) bool {
	if (a.isWrite() && b.isServerPartition()) || (b.isWrite() && a.isServerPartition()) {
		return true
	}
	if (a.isWrite() || a.kind == conflictingWrites) && (b.isWrite() || b.kind == conflictingWrites) {
		return false // The second write could depend on the first, which its server may not have received yet.
	}
	return !slices.ContainsFunc(a.machines(), func(m machine) bool { return slices.Contains(b.machines(), m) })
}

func (f fault) String() string {
	var details string
	switch f.kind {
	case killEndpoint, restartEndpoint, pauseEndpoint, killContainer, replaceContainer, pauseContainer:
		details = fmt.Sprintf(", %s, %s, then port %d", f.target, initialEndpoints()[f.endpoint].mechanism, f.port)
	case partitionFromUpstream, drainMachine, undrainMachine:
		details = fmt.Sprint(", ", f.other)
	case revokeUpstream, revokeEnvoy, revokeOperator, revokeServer:
		details = fmt.Sprint(", at ", f.other)
	case overrideEndpoint:
		details = fmt.Sprintf(", %s, %s", f.target, f.override)
	case conflictingWrites:
		details = fmt.Sprintf(", then %s, %s, %s", f.other, f.target, f.override)
	case undoOverride:
		details = fmt.Sprint(", ", f.target)
	}
	return fmt.Sprintf("%s (%s%s, %s)", f.kind, f.machine, details, f.hold)
}
