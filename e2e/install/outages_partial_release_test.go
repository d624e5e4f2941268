package install

import (
	"context"
	"errors"
	"net"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/pebble"
)

// partialFailure is a fault that fails only some of a site's calls.
type partialFailure struct {
	name, site    string
	apply, repair func()
	within        time.Duration // How long the problem and its alert may take to appear.
	evidence      string        // What the problem must say besides the site's name.
}

// TestReleaseStatusAgreesWithAnOutsideCallerOnPartialFailures continues TestReleaseStatusAgreesWithAnOutsideCaller with the
// faults that take minutes to judge. Each must be a problem without a gap until it is repaired, although many calls succeed.
func TestReleaseStatusAgreesWithAnOutsideCallerOnPartialFailures(t *testing.T) {
	harness.Parallel(t)
	p := newProductionFleet(t, prepareComparison(t))
	p.startCDN(map[string][]string{hostOfSite("parked"): nil}) // It stands for an old server, with another site's certificate.
	failures := partialFailures(p)
	for _, f := range failures {
		p.addSite(p.web1, f.site)
	}
	p.addSite(p.web1, "museum")
	for _, f := range failures {
		p.callEveryAddress(f.site)
	}
	p.call("shop", publicWeb1, publicWeb2)
	p.startCaller(siteAt{"museum", publicWeb1}, callPattern{[]string{"/broken"}, 30 * time.Second, 5 * time.Second})
	p.awaitEstablished()
	p.awaitWell()

	start := time.Now()
	for _, f := range failures {
		p.logf("fault: %s", f.name)
		f.apply()
	}
	p.awaitSteadyReports(start, failures)
	p.followAdvice(start)
	for _, f := range failures {
		p.logf("repair: %s", f.name)
		f.repair()
	}
	p.awaitWell()
	p.assertNeverNamed(start, "the failures of other sites", "shop")

	// What rollcall remembers of the failures must not turn a restart of the only container into an alert.
	p.awaitDelayedAlerts()
	repaired := time.Now()
	for _, f := range failures {
		p.web1.sh("docker restart " + f.site)
	}
	p.awaitWell()
	p.awaitDelayedAlerts()
	p.assertNever(repaired, "docker restart", operatorView.hasFiringAlert)
	p.assertNeverNamed(start, "a monitor requests a broken page", "museum")
}

func partialFailures(p *productionFleet) []partialFailure {
	// With whole seconds, every restart could fall between the same two ticks of the site's caller.
	const crashEvery = 15*time.Second + 100*time.Millisecond
	var crasher *outsideCaller
	return []partialFailure{{
		name:     "a third of a quiet site's requests get 500",
		site:     "wiki",
		apply:    p.web1.step(setModeCommand("wiki", "fail")),
		repair:   p.web1.step(setModeCommand("wiki", "ok")),
		within:   4 * time.Minute,
		evidence: "5xx",
	}, {
		name: "the only container crashes every 15 s",
		site: "forum",
		apply: func() {
			crasher = p.startCaller(siteAt{"forum", publicWeb1}, callPattern{[]string{"/crash"}, crashEvery, 5 * time.Second})
		},
		repair:   func() { crasher.stop() },
		within:   2 * time.Minute,
		evidence: "code 3",
	}, {
		name:     "DNS also lists an old server",
		site:     "blog",
		apply:    func() { p.setDNS("blog", publicWeb1, publicWeb2, publicCDN) },
		repair:   func() { p.setDNS("blog", publicWeb1, publicWeb2) },
		within:   reportWithin,
		evidence: publicCDN,
	}}
}

const everyAddress = "every address"

// callEveryAddress starts a caller that uses the site's addresses in DNS in turn. Only a third of its calls depend on the
// application's mode.
func (p *productionFleet) callEveryAddress(site string) {
	at := siteAt{site, everyAddress}
	pattern := ordinaryCalls()
	pattern.paths = []string{"/", "/after/0s", "/after/0s"}
	var dials atomic.Int32
	transport := p.transportTo(at, pattern.patience)
	transport.DialContext = func(ctx context.Context, network, _ string) (net.Conn, error) {
		addresses := p.lookUp(hostOfSite(site))
		address := addresses[int(dials.Add(1))%len(addresses)]
		return p.Dialer(pebble.CAHost)(ctx, network, net.JoinHostPort(address, "443"))
	}
	p.callers[at] = p.startCallerWith(transport, at, pattern)
}

// awaitSteadyReports checks that each failure is reported in time, and from then on without a gap for at least a minute.
func (p *productionFleet) awaitSteadyReports(start time.Time, failures []partialFailure) {
	reportedAt := make(map[string]time.Time)
	for _, f := range failures {
		p.await(f.site+" is reported", func() error {
			view, found := p.monitor.firstSince(start, f.isReportedIn)
			if !found {
				return errors.New(p.monitor.latest().String())
			}
			reportedAt[f.site] = view.at
			return nil
		})
	}
	time.Sleep(time.Minute) // A problem that does not last this long notifies nobody.

	for _, f := range failures {
		delay := reportedAt[f.site].Sub(start).Round(time.Second)
		tally := p.callers[siteAt{f.site, everyAddress}].tallySince(start)
		p.logf("%s: reported within %s: %s", f.name, delay, tally)
		if delay > f.within {
			p.T.Errorf("%s: missed for %s", f.name, delay)
		}
		if tally.failed == 0 || tally.mostlyFails() {
			p.T.Errorf("%s: the fault caused no partial failure: %s", f.name, tally)
		}
		isGap := func(v operatorView) bool { return !f.isReportedIn(v) }
		if view, found := p.monitor.firstSince(reportedAt[f.site], isGap); found {
			p.T.Errorf("%s: the report ended before the repair: %s", f.name, view)
		}
	}
}

// isReportedIn reports whether the view has a problem with the evidence, and an alert about that problem's subject.
func (f partialFailure) isReportedIn(v operatorView) bool {
	return slices.ContainsFunc(v.problems, func(problem client.Finding) bool {
		hasAlert := slices.ContainsFunc(v.alerts, func(a prometheusAlert) bool {
			return a.Labels["service"] == problem.Service && a.Labels["subject"] == problem.Name
		})
		return hasAlert && containsWord(problem.Text, f.site) && containsWord(problem.Text, f.evidence)
	})
}
