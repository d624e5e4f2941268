package run

import (
	"context"
	"syscall"
	"time"

	"github.com/rollcall-fleet/rollcall/fleet"
)

const (
	crashReportInterval = 5 * time.Second // EDS servers forget a report that is not repeated.
	// minRecoveryTime is the shortest time for which a program must stay healthy before its crashes are no longer
	// reported.
	minRecoveryTime = 10 * time.Second
)

// crashHistory describes the program's recent crashes. Like the restart backoff, it is reset once the program has been
// healthy for backoffResetAfter.
type crashHistory struct {
	fleet.Crashes
	longestRun time.Duration // The longest time for which the program was healthy between these crashes.
}

// record adds the crash of a program that had been healthy for the given time.
func (h *crashHistory) record(now time.Time, exitCode int, startTimedOut bool, healthyFor time.Duration) {
	if h.Since.IsZero() || healthyFor >= backoffResetAfter {
		*h = crashHistory{Crashes: fleet.Crashes{Since: now.UTC()}}
	} else {
		h.longestRun = max(h.longestRun, healthyFor)
	}
	h.ExitCode, h.StartTimedOut = exitCode, startTimedOut
}

// recoveryTime returns how long the program must stay healthy to count as recovered. That is twice its longest run
// between crashes, within limits, so that a crash loop is reported without gaps.
func (h *crashHistory) recoveryTime() time.Duration {
	return min(max(minRecoveryTime, 2*h.longestRun), backoffResetAfter)
}

// recordCrash tells the EDS servers that an attempt has failed. final says that the program will not be restarted.
//
// A program that has never been healthy is not registered yet. If it is going to be restarted, it is now registered as
// unhealthy, because its crash loop would otherwise be visible only in this machine's log.
func (s *supervisor) recordCrash(ctx context.Context, failed *attempt, status exitStatus, final bool) {
	s.crashes.record(time.Now(), status.code, failed.timedOut, failed.healthyFor())
	s.crashes.NeverHealthy, s.crashes.Final = !s.wasHealthy, final
	if s.member == nil && !final {
		if err := s.join(context.WithoutCancel(ctx), fleet.Unhealthy); err != nil {
			s.opts.Logger.Warn("could not join the pool to report the crash", "err", err)
		}
	}
	s.reportCrashes()
}

// reportCrashes sends the current report, and schedules its repetition.
func (s *supervisor) reportCrashes() {
	s.sendCrashes(new(s.crashes.Crashes))
	s.repeatCrashes = time.After(crashReportInterval)
}

// reportRecovery withdraws the report.
func (s *supervisor) reportRecovery() {
	s.sendCrashes(nil)
	s.repeatCrashes = nil
}

func (s *supervisor) sendCrashes(c *fleet.Crashes) {
	if s.member == nil {
		return
	}
	if err := s.member.ReportCrashes(c); err != nil {
		s.opts.Logger.Debug("could not report the program's crashes", "err", err)
	}
}

// hasFailed reports whether the program crashed or never became healthy, as opposed to being stopped or finishing its
// work. An exit caused by SIGTERM or SIGINT is not a crash, because a service manager may signal it directly.
func (a *attempt) hasFailed(ctx context.Context, status exitStatus) bool {
	wasStopped := status.code == 128+int(syscall.SIGTERM) || status.code == 128+int(syscall.SIGINT)
	return !a.isStopping(ctx) && (a.timedOut || a.phase == phaseServing && status.code != 0 && !wasStopped)
}
