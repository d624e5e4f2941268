package run

import (
	"context"
	"fmt"
	"syscall"
	"time"

	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/util/sanitize"
)

const (
	// crashReportInterval must be well below the gossip package's crashReportTTL, after which EDS servers forget a report.
	crashReportInterval = 5 * time.Second
	// minRecoveryTime is the shortest time for which a program must stay healthy before its crashes are no longer
	// reported.
	minRecoveryTime = 10 * time.Second
	// finalReportTimeout limits how long the exit is delayed in order to report a start that has timed out.
	finalReportTimeout = 3 * time.Second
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
// A program that has never been healthy is not registered yet. If it is going to be restarted or its start has timed
// out, it is now registered as unhealthy, because its failure would otherwise be visible only in this machine's log.
func (s *supervisor) recordCrash(ctx context.Context, failed *attempt, status exitStatus, final bool) {
	s.crashes.record(time.Now(), status.code, failed.timedOut, failed.healthyFor())
	s.crashes.NeverHealthy = !s.wasHealthy
	s.crashes.Final = final
	s.crashes.LastCheck = ""
	if failed.timedOut {
		s.crashes.LastCheck = sanitize.Clip(fmt.Sprint(failed.lastResult), fleet.MaxLastCheck)
	}
	if s.member == nil && (!final || failed.timedOut) {
		if err := s.join(context.WithoutCancel(ctx), fleet.Unhealthy); err != nil {
			s.opts.Logger.Warn("could not join the pool to report the crash", "err", err)
		} else if final {
			s.awaitServers(ctx)
		}
	}
	s.reportCrashes()
}

// awaitServers waits until the EDS servers have admitted a member that has just joined, or for finalReportTimeout. A
// server drops the report of a member that it does not know yet, and a final report is sent only once.
func (s *supervisor) awaitServers(ctx context.Context) {
	deadline := time.Now().Add(finalReportTimeout)
	for time.Now().Before(deadline) && !s.isStopping(ctx) {
		status := s.member.Status()
		isAdmitted := status.EDSServers > 0 && len(status.Unlinked) == 0
		if isAdmitted || len(status.Seeds) == 0 { // Without seeds, there is no server to wait for.
			return
		}
		if err := s.sleep(ctx, acceptanceInterval); err != nil {
			return
		}
	}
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
	if a.isStopping(ctx) {
		return false
	}
	wasStopped := status.code == 128+int(syscall.SIGTERM) || status.code == 128+int(syscall.SIGINT)
	crashed := a.phase == phaseServing && status.code != 0 && !wasStopped
	return a.timedOut || crashed
}
