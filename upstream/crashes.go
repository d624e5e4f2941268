package upstream

import "github.com/rollcall-fleet/rollcall/fleet"

// ReportCrashes tells the EDS servers that the process that serves the endpoint has crashed, so that operators see its
// exit code and how often it was restarted. It is for supervisors that use [RegisterEndpoint], and does not replace
// [Registration.SetHealthy]. Nil withdraws the report.
//
// It does not wait for delivery, but [Registration.Close] does, for up to a second. A report expires after 30 seconds
// unless it is final, so repeat it every few seconds.
func (r *Registration) ReportCrashes(c *fleet.Crashes) error { return r.pool.Load().ReportCrashes(c) }
