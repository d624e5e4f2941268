package run

import (
	"context"

	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/crashloop"
	"github.com/rollcall-fleet/rollcall/internal/sys/systemd"
)

// wasStoppedBySystemd reports whether the program seems to have got the unit's stop signal too, as it does with systemd's
// default KillMode. It then exits in an orderly way, although this process has not yet told it to.
func (a *attempt) wasStoppedBySystemd(ctx context.Context, status exitStatus) bool {
	exitedUnasked := a.phase <= phaseDraining && !crashloop.IsCrash(status.code)
	return a.opts.Manager.IsInUnit && a.wasHealthy && a.isStopping(ctx) && exitedUnasked
}

// reportKillMode names the remedy in the log, and has the EDS servers name it in the status.
func (s *supervisor) reportKillMode(status exitStatus) {
	unit := systemd.CurrentUnit()
	s.opts.Logger.Warn("program exited before its drain had finished, so requests may have failed", "unit", unit,
		"do", "add KillMode=mixed to the unit's [Service] section, so that systemd signals only rollcall")
	s.sendCrashes(&fleet.Crashes{ExitCode: status.code, BeforeDrain: true, Unit: unit})
}

// recordPendingSignals counts the stop signals that have arrived together with the program's exit.
func (s *supervisor) recordPendingSignals() {
	for range len(s.opts.Signals) {
		s.recordStopSignal(<-s.opts.Signals)
	}
}
