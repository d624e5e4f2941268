package install

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/lan"
)

const (
	// reportWithin is the promise under test: how long callers may fail before there is a problem and an alert.
	reportWithin = 90 * time.Second
	// establishedAfter is the number of successful calls, one a second, after which a site counts as having worked.
	establishedAfter = 45
)

// outage is a fault that makes a caller fail, or that looks as if it did.
type outage struct {
	name          string
	fails         []siteAt      // Each of these must be reported.
	survives      []siteAt      // These keep working although a problem names them, so they have the most to lose from advice.
	spares        []string      // Sites that keep working, and that no problem or alert may name.
	apply, repair func()        // Without a repair, following the advice must end the outage.
	console       []consoleClue // How the console must show the outage, once the status has reported it.
}

// compare applies outages at the same time, checks that each is reported, follows the advice, and repairs them. The outages
// must concern different sites. It starts and ends with no problem and no alert, so nothing can be left from an earlier outage.
func (p *productionFleet) compare(outages ...outage) {
	p.awaitWell()
	start := time.Now()
	var reports []*dueReport
	for _, o := range outages {
		p.logf("fault: %s", o.name)
		for _, at := range o.fails {
			reports = append(reports, &dueReport{outage: o.name, at: at, applied: time.Now()})
		}
		o.apply()
	}
	for ; len(reports) > 0; time.Sleep(time.Second) {
		reports = slices.DeleteFunc(reports, p.judge)
	}

	for _, o := range outages {
		for _, at := range o.survives {
			p.awaitReportOfWorkingSite(at)
		}
	}
	p.web1.sh(lan.PrintStatus)
	for _, o := range outages {
		p.followClues(o)
	}
	p.followAdvice(start)

	// A report that ends while the callers still fail, by itself or through its advice, is no better than none.
	view := p.monitor.latest()
	for _, o := range outages {
		if o.repair == nil {
			continue
		}
		for _, at := range o.fails {
			if !view.hasProblemWith(at.site) {
				p.T.Errorf("%s: no problem names %s at the end of the outage", o.name, at.site)
			}
		}
		p.logf("repair: %s", o.name)
		o.repair()
	}
	p.awaitWell()
	for _, o := range outages {
		p.assertNeverNamed(start, o.name, o.spares...)
	}
}

// awaitReportOfWorkingSite waits until a problem names a site whose caller succeeds.
func (p *productionFleet) awaitReportOfWorkingSite(at siteAt) {
	p.await(at.site+" is reported although it works", func() error {
		view, tally := p.monitor.latest(), p.callers[at].tallySince(time.Now().Add(-10*time.Second))
		if !view.hasProblemWith(at.site) || !tally.mostlySucceeds() {
			return fmt.Errorf("%s, and there are %s", tally, view)
		}
		return nil
	})
}

// dueReport is the report that the status and Prometheus owe for one failing caller.
type dueReport struct {
	outage  string
	at      siteAt
	applied time.Time
}

// judge fails the test if a report is late. It returns false while it is too early to tell.
func (p *productionFleet) judge(r *dueReport) (isDecided bool) {
	tally := p.callers[r.at].tallySince(r.applied)
	if tally.failed > 0 { // Some faults take a while to apply, and the outage begins with the first failure.
		tally = p.callers[r.at].tallySince(tally.firstFailure)
	}
	if !tally.mostlyFails() {
		if time.Since(r.applied) > 2*reportWithin {
			p.T.Fatalf("%s: the fault caused no outage of %v: %s", r.outage, r.at, tally)
		}
		return false
	}
	// Views from the first seconds do not count, so that a problem that merely flickers cannot end the comparison.
	view, isReported := p.monitor.firstSince(tally.firstFailure.Add(15*time.Second), func(v operatorView) bool {
		return v.hasProblemWith(r.at.site) && (v.hasAlertWith(r.at.site) || v.hasAlertWith(r.at.address))
	})
	if !isReported {
		view = p.monitor.latest()
	}
	delay := view.at.Sub(tally.firstFailure).Round(time.Second)
	switch {
	case delay > reportWithin:
		p.T.Errorf("%s: missed for %s at %v: %s, and there were %s", r.outage, delay, r.at, tally, view)
	case isReported:
		p.logf("%s: reported within %s at %v: %s", r.outage, delay, r.at, tally)
	default:
		return false
	}
	return true
}

// assertNeverNamed checks that no problem or alert since start has named one of the sites.
func (p *productionFleet) assertNeverNamed(start time.Time, during string, sites ...string) {
	for _, site := range sites {
		p.assertNever(start, during+": "+site, func(v operatorView) bool { return v.hasProblemWith(site) || v.hasAlertWith(site) })
	}
}

func (p *productionFleet) assertNever(start time.Time, during string, isFalseAlarm func(operatorView) bool) {
	if view, found := p.monitor.firstSince(start, isFalseAlarm); found {
		p.T.Errorf("%s: false alarm: %s", during, view)
	}
}

// awaitWell waits until every caller succeeds, and there is neither a problem nor an alert.
func (p *productionFleet) awaitWell() {
	start := time.Now()
	p.await("all is well", func() error {
		for at, caller := range p.callers {
			if tally := caller.tallySince(time.Now().Add(-5 * time.Second)); tally.failed > 0 || tally.succeeded == 0 {
				return fmt.Errorf("%v: %s", at, tally)
			}
		}
		if view := p.monitor.latest(); view.at.Before(start) || !view.isWell() {
			return errors.New(view.String())
		}
		return nil
	})
}

// awaitDelayedAlerts waits until Prometheus has caught up with the last problem. It evaluates its rules some time after a
// scrape, so the alert for a brief problem can appear after the problem has ended.
func (p *productionFleet) awaitDelayedAlerts() {
	const scrapeAndEvaluation = 17 * time.Second
	isNotWell := func(v operatorView) bool { return !v.isWell() }
	p.await("all has been well for a while", func() error {
		if view, found := p.monitor.firstSince(time.Now().Add(-scrapeAndEvaluation), isNotWell); found {
			return errors.New(view.String())
		}
		return nil
	})
}

// awaitEstablished waits until every site has worked for a while, because rollcall reports only what used to work.
func (p *productionFleet) awaitEstablished() {
	p.await("the sites have worked for a while", func() error {
		for at, caller := range p.callers {
			if tally := caller.tallySince(time.Time{}); tally.succeeded < establishedAfter {
				return fmt.Errorf("%v: %s", at, tally)
			}
		}
		return nil
	})
}

// await is like Eventually, but allows for rollcall's timers, and polls slowly enough to cost no CPU time.
func (p *productionFleet) await(what string, check func() error) {
	p.T.Helper()
	deadline := time.Now().Add(4 * harness.Timeout)
	for err := check(); err != nil; err = check() {
		if time.Now().After(deadline) {
			p.T.Fatalf("timed out waiting until %s: %v", what, err)
		}
		time.Sleep(time.Second)
	}
}

func (p *productionFleet) logf(format string, args ...any) {
	p.T.Helper()
	p.T.Log(time.Now().Format(time.TimeOnly), fmt.Sprintf(format, args...))
}
