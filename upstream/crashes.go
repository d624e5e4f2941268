package upstream

import (
	"time"

	"github.com/rollcall-fleet/rollcall/fleet"
)

// crashHeadStart is how long a final report gets to reach the EDS servers before the member announces that it is leaving.
// The report needs a new connection and is not acknowledged. If the announcement overtakes it, the servers first log the
// crash as a normal shutdown.
const crashHeadStart = 250 * time.Millisecond

// ReportCrashes tells the EDS servers that the process that serves the endpoint has crashed, so that operators see its
// exit code and how often it was restarted. It is for supervisors that use [RegisterEndpoint], and does not replace
// [Registration.SetHealthy]. Nil withdraws the report.
//
// It does not wait for delivery, but [Registration.Close] does, for about a second at most. A report expires after
// 30 seconds unless it is final, so repeat it every few seconds.
func (r *Registration) ReportCrashes(c *fleet.Crashes) error {
	if c.IsFinal() {
		r.crashedAt.Store(new(time.Now()))
	}
	return r.pool.Load().ReportCrashes(c)
}

func (r *Registration) awaitCrashHeadStart() {
	if crashedAt := r.crashedAt.Load(); crashedAt != nil {
		time.Sleep(crashHeadStart - time.Since(*crashedAt))
	}
}
