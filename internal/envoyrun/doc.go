// Package envoyrun implements `rollcall envoy run`. Package envoy generates a bootstrap and runs one process, and this package
// adds reloads, certificates and reports. It serves only that command, so its messages refer to the command's flags.
//
// # Start and stop
//
// [Run] completes the bootstrap and starts Envoy as a child process (run.go). If Envoy is slow to become ready, Run connects to
// the EDS servers to find out why (diagnose.go). The first signal drains Envoy, and the second stops it (stop.go). This package
// sends its requests to Envoy's admin interface through package envoyadmin. That interface is on a private socket, and the
// address of --admin belongs to a proxy that only reads (admin.go).
//
// # Reload
//
// With --reload-socket, the first process only calls [Supervise]. It starts its own command line again as a generation: a
// process that calls Run, and so has its own Envoy. A reload starts a successor on the same ports, and retires the old
// generation once the successor serves (generation.go). Package handover has the protocol.
//
// After an upgrade, the supervisor and the old generation still run the earlier release. The supervisor's messages and the
// note that a generation leaves for its successor must therefore stay compatible.
//
// # Certificates
//
// A watcher (certwatcher.go) combines the user's certificates, which package certdir reads, with those that package autohttps
// fetches from the EDS servers. It passes them to Envoy through package sds, so a renewal needs no reload. A reload is refused
// if a site would lose its certificate by accident (certhandover.go).
//
// # Failed requests
//
// Package failurelog reads Envoy's standard error, and logs the requests that fail. Browsers get a page with the ID by which to
// find that line (errorpage.go). Package lostpeer ends the requests that wait for a machine which has vanished
// (lostmachines.go).
//
// # Reports
//
// Package envoyreport tells the EDS servers about Envoy's requests, open files and exit (reports.go). Problems with certificates
// are reported separately (certreport.go). Both appear in `rollcall status`, and Envoy runs the same if no report arrives.
package envoyrun
