package run

import (
	"context"
	"errors"
	"syscall"
	"time"

	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/crashloop"
	"github.com/rollcall-fleet/rollcall/internal/sys/systemd"
)

// wasStoppedBySystemd reports whether the program seems to have got the unit's stop signal too, as it does with systemd's
// default KillMode. It then closes its port or exits in an orderly way, although this process has not yet told it to.
func (a *attempt) wasStoppedBySystemd(ctx context.Context, status exitStatus) bool {
	stoppedUnasked := a.phase <= phaseDraining || a.closedPortEarly
	return a.opts.Manager.IsInUnit && a.wasHealthy && a.isStopping(ctx) && stoppedUnasked && !crashloop.IsCrash(status.code)
}

// closedPortTimeout limits the delay that hasClosedPort adds to a stop. A local port refuses at once.
const closedPortTimeout = 100 * time.Millisecond

// hasClosedPort reports whether a program in a unit refuses connections although it was healthy when its drain began.
func (a *attempt) hasClosedPort(ctx context.Context) bool {
	if !a.opts.Manager.IsInUnit || a.health.Health != fleet.Healthy {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, closedPortTimeout)
	defer cancel()
	return errors.Is(checkTCP(a.opts.Address)(ctx), syscall.ECONNREFUSED)
}

// reportKillMode names the remedy in the log, and has the EDS servers name it in the status.
func (s *supervisor) reportKillMode(status exitStatus) {
	unit := systemd.CurrentUnit()
	s.opts.Logger.Warn("program stopped before its drain had finished, so requests may have failed", "unit", unit,
		"do", "add KillMode=mixed to the unit's [Service] section and remove any ExecStop=, so that only rollcall stops the program")
	s.sendCrashes(&fleet.Crashes{ExitCode: status.code, BeforeDrain: true, Unit: unit})
}

// recordPendingSignals counts the stop signals that have arrived together with the program's exit.
func (s *supervisor) recordPendingSignals() {
	for range len(s.opts.Signals) {
		s.recordStopSignal(<-s.opts.Signals)
	}
}
