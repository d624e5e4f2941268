// Package envoyreport tells the EDS servers what an Envoy does for its callers, how many files it has open, and how it
// exits. It only observes: Envoy runs the same whether or not a report arrives.
package envoyreport

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"net/http"
	"os/exec"
	"slices"
	"sync"
	"time"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/envoy"
	"github.com/rollcall-fleet/rollcall/internal/envoyrun/envoyadmin"
	"github.com/rollcall-fleet/rollcall/internal/util/sanitize"
)

const (
	// statsTimeout limits all the requests for one sample together.
	statsTimeout = 2 * time.Second
	// sendTimeout limits a regular report. Together with statsTimeout, it is short enough that no report is late.
	sendTimeout = 3 * time.Second
	// exitTimeout limits the last report, because Envoy's supervisor cannot restart it until the command has exited.
	exitTimeout = time.Second
	// failuresBeforeWarning is how many reports in a row must reach no server before the user is told. A few failures are
	// normal while the servers start.
	failuresBeforeWarning = 6
	// deniedPause is how long a server that has rejected the credentials gets no report, because it logs a warning for each
	// attempt.
	deniedPause = 10 * time.Minute
	// maxCauseLen is in bytes. The servers refuse a report with a longer text.
	maxCauseLen = 256
)

// Options describe an Envoy, and how to reach its EDS servers.
type Options struct {
	Node, Listener string
	// Process identifies this run of the Envoy. The default is a random ID.
	Process string
	// IsCandidate reports whether a reload has started the Envoy, and it has not taken over. Only the exit of such an Envoy
	// is reported, and never as a crash. It may be nil.
	IsCandidate func() bool
	// ServiceOf maps a cluster to the service that its requests are reported for, or to "" to leave them out. Any other
	// cluster has the name of its service.
	ServiceOf map[string]string
	// Servers returns the API addresses of the EDS servers. Nothing is reported while it returns none.
	Servers func() []string
	// Send delivers a report to one server. It must be safe for concurrent use, and return when ctx is done.
	Send func(ctx context.Context, server string, r client.EnvoyReport) error
	// Warn is called once each time that reports begin to fail persistently.
	Warn func(error)
	// WarnOfHoldLimit is called at most once a minute while Envoy refuses to hold more connections, even without Servers.
	WarnOfHoldLimit func()
}

func (o Options) isCandidate() bool { return o.IsCandidate != nil && o.IsCandidate() }

// Run calls run, which runs an Envoy with the options that it is given, and reports on that Envoy in the meantime. It
// returns the result of run, at most a second after an unexpected exit. An exit is expected if ctx was done before it,
// or if the Envoy is a candidate (see Options.IsCandidate).
func Run(ctx context.Context, o Options, runOptions envoy.RunOptions, run func(envoy.RunOptions) error) error {
	// Envoy keeps working while it drains, so the reports outlast ctx.
	reportCtx, stopReporting := context.WithCancel(context.WithoutCancel(ctx))
	defer stopReporting()
	r := &reporter{
		Options: o,
		process: cmp.Or(o.Process, rand.Text()),
		samples: window{{at: time.Now()}},
		meter:   newOutcomeMeter(o.ServiceOf),
		denials: make(map[string]denial),
	}
	var (
		ready      = make(chan string, 1)
		reporting  sync.WaitGroup
		hasStarted bool
	)
	runOptions.Started = func(pid int) {
		hasStarted = true
		reporting.Go(func() { r.reportRegularly(reportCtx, pid, ready) })
	}
	onReady := runOptions.Ready
	runOptions.Ready = func(admin string) {
		if onReady != nil {
			onReady(admin)
		}
		ready <- admin // This comes last, because onReady may change what IsCandidate returns.
	}

	err := run(runOptions)
	exit := &client.EnvoyExit{Requested: ctx.Err() != nil || o.isCandidate(), Cause: describeExit(err)}
	stopReporting()
	reporting.Wait()
	if hasStarted {
		// If this fails, the servers infer the exit once the next Envoy reports.
		_ = r.sendToAll(context.WithoutCancel(ctx), timeoutForExit(exit, err), exit)
	}
	return err
}

// timeoutForExit limits the report of an exit. An Envoy that failed to stop gets longer, because its machine may be
// overloaded, and the servers take that Envoy to be cut off unless the report arrives.
func timeoutForExit(exit *client.EnvoyExit, err error) time.Duration {
	if exit.Requested && err != nil {
		return sendTimeout
	}
	return exitTimeout
}

// describeExit returns the cause of an exit, given the result of running Envoy.
func describeExit(err error) string {
	if exit, failed := errors.AsType[*exec.ExitError](err); failed {
		return exit.String()
	}
	if err != nil {
		return sanitize.Clip(err.Error(), maxCauseLen)
	}
	return "exit status 0"
}

// reporter reports on one process. Only one goroutine uses it at a time.
type reporter struct {
	Options
	process  string
	samples  window
	meter    *outcomeMeter
	outcomes *client.EnvoyOutcomes // The outcomes that have yet to be sent, or nil.
	denials  map[string]denial     // The latest one from each server.

	holdLimit holdLimitWatch
}

// denial is a server's rejection of the reporter's credentials.
type denial struct {
	at  time.Time
	err error
}

func isDenial(err error) bool {
	problem, ok := errors.AsType[*client.Problem](err)
	return ok && (problem.Status == http.StatusUnauthorized || problem.Status == http.StatusForbidden)
}

// reportRegularly sends a report as soon as ready yields the address of Envoy's admin interface, and at every interval
// until ctx is done.
func (r *reporter) reportRegularly(ctx context.Context, pid int, ready <-chan string) {
	admin := new(envoyadmin.Client)
	defer admin.Close()
	tick := time.NewTimer(untilNextReport(time.Now()))
	defer tick.Stop()
	failures := 0
	for {
		select {
		case <-ctx.Done():
			return
		case admin.Address = <-ready:
		case <-tick.C:
			tick.Reset(untilNextReport(time.Now()))
		}
		if r.isCandidate() {
			continue
		}
		hasServers := len(r.Servers()) > 0
		r.takeSample(ctx, admin, pid, hasServers)
		if !hasServers {
			continue
		}
		err := r.sendToAll(ctx, sendTimeout, nil)
		if err == nil || ctx.Err() != nil {
			failures = 0
			continue
		}
		failures++
		if failures == failuresBeforeWarning {
			r.Warn(err)
		}
	}
}

// untilNextReport returns the delay before the next report, which is usually client.EnvoyReportEvery.
//
// The EDS servers sum the reports in intervals of that length, which end at its multiples on the clock. If reports arrived
// near such a boundary, jitter would put two into one interval and none into the next, and an empty interval does not count
// towards an outage. One shorter delay therefore moves all later reports away from the boundary.
func untilNextReport(now time.Time) time.Duration {
	const clockSkew = time.Second
	sinceBoundary := now.Sub(now.Round(client.EnvoyReportEvery)) // Negative if the nearest boundary is still to come.
	if sinceBoundary >= -statsTimeout && sinceBoundary < clockSkew {
		return client.EnvoyReportEvery - statsTimeout - clockSkew
	}
	return client.EnvoyReportEvery
}

// takeSample adds a sample to the window. It repeats the previous counts if Envoy does not provide them, because the
// open files matter most when Envoy cannot answer. admin has no address until Envoy is ready.
func (r *reporter) takeSample(ctx context.Context, admin *envoyadmin.Client, pid int, needsOutcomes bool) {
	s := sample{at: time.Now(), counts: r.samples.latest().counts}
	s.openFiles, s.fileLimit = readOpenFiles(pid)
	if admin.Address != "" {
		ctx, cancel := context.WithTimeout(ctx, statsTimeout)
		defer cancel()
		if counts, err := readCounts(ctx, admin); err == nil {
			s.counts = counts.EnvoyCounts
			if r.holdLimit.observe(s.at, counts.holdOverflows) {
				r.WarnOfHoldLimit()
			}
		}
		if needsOutcomes {
			r.outcomes = r.meter.measure(ctx, admin)
		}
	}
	r.samples = r.samples.add(s)
}

func (r *reporter) isPaused(server string) bool {
	last, wasDenied := r.denials[server]
	return wasDenied && time.Since(last.at) < deniedPause
}

// sendToAll sends a report to every server in parallel, so that each has the whole fleet's figures and history. It
// returns an error only if no server accepted the report.
func (r *reporter) sendToAll(ctx context.Context, timeout time.Duration, exit *client.EnvoyExit) error {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	report := client.EnvoyReport{
		Node:     r.Node,
		Listener: r.Listener,
		Process:  r.process,
		Usage:    r.samples.usage(),
		Exit:     exit,
		Outcomes: r.outcomes,
	}
	r.outcomes = nil // A server that has restarted would count them again if the report of an exit repeated them.
	servers := r.Servers()
	errs := make([]error, len(servers))
	var sending sync.WaitGroup
	for i, server := range servers {
		if r.isPaused(server) {
			errs[i] = r.denials[server].err
			continue
		}
		sending.Go(func() { errs[i] = r.Send(ctx, server, report) })
	}
	sending.Wait()
	for i, server := range servers {
		if isDenial(errs[i]) && !r.isPaused(server) {
			r.denials[server] = denial{at: time.Now(), err: errs[i]}
		}
	}
	if slices.Contains(errs, nil) {
		return nil
	}
	return errors.Join(errs...)
}
