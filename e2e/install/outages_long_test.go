package install

import (
	"fmt"
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/internal/testutil/prereq"
)

// TestReleaseStatusAgreesWithAnOutsideCaller breaks the fleet of "Go to production" in many ways. Whenever a caller mostly
// fails, rollcall status and Prometheus must say so within 90 s. Unusual traffic and routine work must page nobody. The
// test knows no kind of finding and no alert by name, and shortens no timer.
//
// Before each repair, the test runs every command that the findings suggest, and no caller may be worse off for it.
//
// Four outages must also show on the console's Overview, and be explained within one click: a site that answers 500, a
// service that hangs, a stopped Envoy and a machine that is off.
//
// Each fault takes over a minute of waiting, so two fleets share the faults. They run in one slot and without
// systemd.Reserve, because other tests would otherwise have to wait for them.
func TestReleaseStatusAgreesWithAnOutsideCaller(t *testing.T) {
	harness.ParallelFirst(t)
	prereq.Browser(t)
	defer chromium.Stop()
	app := prepareComparison(t)

	var fleets sync.WaitGroup
	fleets.Go(func() {
		t.Run("addresses", func(t *testing.T) { breakAddresses(newProductionFleet(t, app)) })
	})
	fleets.Go(func() {
		t.Run("sites", func(t *testing.T) {
			p := newProductionFleet(t, app)
			breakSites(p)
			doRoutineWork(p)
		})
	})
	fleets.Wait()
}

// prepareComparison checks for the programs that a monitored fleet needs, and returns the binary of its sites.
func prepareComparison(t *testing.T) string {
	prereq.Program(t, "systemctl", "systemd")
	prereq.Program(t, "iptables", "iptables")
	prereq.Program(t, "prometheus", "prometheus")
	app := filepath.Join(t.TempDir(), "site")
	harness.GoBuild(t, "e2e/testdata/site", app)
	return app
}

// firewallCommand returns the command that adds a table with one rule to a machine's firewall.
func firewallCommand(table, hook, rule string) string {
	return fmt.Sprintf(`nft "table inet %s { chain rules { type filter hook %s priority 0; %s; }; }"`, table, hook, rule)
}

// breakAddresses applies the faults that take down one public address, one after another.
func breakAddresses(p *productionFleet) {
	p.startCDN(map[string][]string{
		hostOfSite("photos"): {publicWeb2},
		hostOfSite("videos"): {publicWeb2, publicWeb1},
	})
	behindCDN := []string{"photos", "videos"}
	for _, site := range behindCDN {
		p.setDNS(site, publicCDN)
		p.web1.runSite(site, routeLabel(site), healthLabel)
	}
	p.call("shop", publicWeb1, publicWeb2)
	p.call("photos", publicCDN)
	p.call("videos", publicCDN)
	p.awaitEstablished()

	shopAtWeb1, shopAtWeb2 := siteAt{"shop", publicWeb1}, siteAt{"shop", publicWeb2}
	photosAtCDN := siteAt{"photos", publicCDN}
	for _, o := range []outage{{
		name:   "an Envoy is stopped, which is also a CDN's only origin for one site",
		fails:  []siteAt{shopAtWeb2, photosAtCDN},
		spares: []string{"videos"},
		apply:  p.web2.step("systemctl stop rollcall-envoy"),
		repair: p.web2.step("systemctl start rollcall-envoy"),
		console: []consoleClue{
			{publicWeb2 + " (web-2)", "View", []string{"web-2 ✕ Problem", "EDS server ● Running", "Envoys ✕ Stopped"}},
			{"shop.example.org ◐ Partly down", "shop.example.org", []string{"✕ " + publicWeb2 + " web-2 Down for"}},
		},
	}, {
		name:   "an Envoy is frozen",
		fails:  []siteAt{shopAtWeb1},
		spares: behindCDN,
		apply:  p.web1.step("systemctl kill --signal STOP rollcall-envoy"),
		repair: p.web1.step("systemctl kill --signal CONT rollcall-envoy"),
	}, {
		name:   "a firewall drops port 443, except from the machine itself",
		fails:  []siteAt{shopAtWeb1},
		spares: behindCDN,
		apply:  p.web1.step(firewallCommand("shop", "input", "iifname eth0 tcp dport 443 drop")),
		repair: p.web1.step("nft delete table inet shop"),
	}, {
		name:   "HTTPS has moved to another port",
		fails:  []siteAt{shopAtWeb1},
		spares: behindCDN,
		apply:  p.web1.step(`echo 'listen: ":8443"' >>/etc/rollcall/envoy.yaml; systemctl restart rollcall-envoy`),
		repair: p.web1.step("sed -i /:8443/d /etc/rollcall/envoy.yaml; systemctl restart rollcall-envoy"),
	}, {
		name:   "a machine does not return from a reboot",
		fails:  []siteAt{shopAtWeb2, photosAtCDN},
		apply:  p.shutDownWeb2,
		repair: p.bootWeb2,
		console: []consoleClue{
			{"web-2", "View", []string{"web-2 ✕ Down", "EDS server ✕", "Envoys ✕", "Agent ✕"}},
		},
	}, {
		name:  "a revoked machine is still in DNS, and its Envoy misses a deploy",
		fails: []siteAt{shopAtWeb2},
		apply: func() {
			p.web2.sh("rollcall stop $(docker ps -q); systemctl stop rollcall-agent rollcall-eds")
			p.web1.sh("rollcall machines revoke web-2")
			p.web1.sh(p.pageCommand("rollcall replace"))
		},
		repair: func() {
			p.stopCalling(shopAtWeb2)
			for _, site := range behindCDN {
				p.stopCalling(siteAt{site, publicCDN})
				p.setDNS(site, publicWeb1)
			}
			p.setDNS("shop", publicWeb1)
		},
	}} {
		p.compare(o)
	}
}

// breakSites applies faults to separate sites at once, while other sites get unusual traffic.
func breakSites(p *productionFleet) {
	for _, site := range []string{
		"blog", "wiki", "forum", "crm", "billing", "careers", "tickets", "uploads", "burst", "library", "payroll",
	} {
		p.addSite(p.web1, site)
	}
	p.setDNS("gallery", publicWeb1, publicWeb2)
	p.web1.runSite("gallery", routeLabel("gallery")) // The default health check passes for a frozen process.
	p.setDNS("recipes", publicWeb1, publicWeb2)
	p.web1.runSite("recipes", healthLabel)
	p.web1.awaitSuccess("rollcall route set recipes.example.org recipes")
	p.addSite(p.web2, "webmail")
	for _, c := range quietCases() {
		p.addSite(p.web1, c.site)
	}

	outages := siteOutages(p)
	for _, o := range outages {
		for _, at := range slices.Concat(o.fails, o.survives) {
			p.call(at.site, at.address)
		}
	}
	p.call("shop", publicWeb1, publicWeb2)
	p.call("burst", publicWeb1)
	// Half of the callers of these two sites keep succeeding.
	p.call("tickets", publicWeb1)
	p.call("uploads", publicWeb1)
	assertQuiet := startQuietCases(p)
	p.awaitEstablished()
	// The status may truthfully show a failing endpoint during a burst, but for far too short a time to page anyone.
	p.web1.sh(setModeCommand("burst", "fail") + "; sleep 8; " + setModeCommand("burst", "ok"))
	burstEnd := time.Now()
	p.compare(outages...)
	p.assertNeverNamed(burstEnd.Add(30*time.Second), "8 s of errors", "burst")
	assertQuiet()
	for at := range p.callers {
		if at.site != "shop" {
			p.stopCalling(at)
		}
	}
}

func siteOutages(p *productionFleet) []outage {
	redeployBilling := func(labels ...string) func() {
		return func() {
			p.web1.sh("docker rename billing previous")
			p.web1.runSite("billing", labels...)
			p.web1.sh("rollcall stop previous; docker rm previous")
		}
	}
	filterEnvoy := func(site, action string) string {
		port := p.web1.sh("docker port " + site + " 8080 | cut -d : -f 2")
		return firewallCommand(site, "output", "meta skuid rollcall-envoy tcp dport "+port+" "+action)
	}
	return []outage{{
		name:     "the only container is too busy for its health check, but still answers",
		survives: []siteAt{{"library", publicWeb1}, {"library", publicWeb2}},
		apply:    p.web1.step(setModeCommand("library", "busy")),
		repair:   p.web1.step(setModeCommand("library", "ok")),
	}, {
		name:  "an operator has pinned a port on which nothing listens",
		fails: []siteAt{{"payroll", publicWeb1}},
		apply: p.web1.step("rollcall pin payroll " + p.web1.host + ":9 --probe --yes"),
	}, {
		name:   "every request hangs",
		fails:  []siteAt{{"forum", publicWeb1}},
		apply:  p.web1.step(setModeCommand("forum", "hang")),
		repair: p.web1.step(setModeCommand("forum", "ok")),
		console: []consoleClue{
			{"forum ✕ Not answering", "forum", []string{"forum ✕ Not answering", "requests got no answer"}},
			{"forum.example.org ✕ Not answering", "forum.example.org", []string{"requests got no answer"}},
		},
	}, {
		name:   "the application is frozen",
		fails:  []siteAt{{"gallery", publicWeb2}},
		apply:  p.web1.step("kill -STOP $(docker inspect -f '{{.State.Pid}}' gallery)"),
		repair: p.web1.step("kill -CONT $(docker inspect -f '{{.State.Pid}}' gallery)"),
	}, {
		name:   "every request gets 500",
		fails:  []siteAt{{"wiki", publicWeb2}},
		apply:  p.web1.step(setModeCommand("wiki", "fail")),
		repair: p.web1.step(setModeCommand("wiki", "ok")),
		console: []consoleClue{
			{"wiki.example.org ✕ Failing", "wiki.example.org", []string{"requests got a 5xx response"}},
			{"wiki ✕ Failing", "wiki", []string{"wiki ✕ Failing", "requests got a 5xx"}},
		},
	}, {
		name:   "the application closes every connection",
		fails:  []siteAt{{"crm", publicWeb1}},
		apply:  p.web1.step(setModeCommand("crm", "reset")),
		repair: p.web1.step(setModeCommand("crm", "ok")),
	}, {
		name:   "a firewall keeps one Envoy from the application, but lets health checks through",
		fails:  []siteAt{{"tickets", publicWeb2}},
		apply:  p.web2.step(filterEnvoy("tickets", "reject with tcp reset")),
		repair: p.web2.step("nft delete table inet tickets"),
	}, {
		name:   "one Envoy can connect to the application, but the network loses its requests",
		fails:  []siteAt{{"uploads", publicWeb2}},
		apply:  p.web2.step(filterEnvoy("uploads", "meta length gt 100 drop")),
		repair: p.web2.step("nft delete table inet uploads"),
	}, {
		name:   "the name has vanished from DNS",
		fails:  []siteAt{{"careers", publicWeb1}},
		apply:  func() { p.setDNS("careers") },
		repair: func() { p.setDNS("careers", publicWeb1, publicWeb2) },
	}, {
		name:   "the last container is stopped, and its label had the route",
		fails:  []siteAt{{"blog", publicWeb1}},
		apply:  p.web1.step("docker stop blog"),
		repair: p.web1.step("docker start blog"),
	}, {
		name:   "the last container is drained and stopped, and an operator has set the route",
		fails:  []siteAt{{"recipes", publicWeb2}},
		apply:  p.web1.step("rollcall stop recipes"),
		repair: p.web1.step("docker start recipes"),
	}, {
		name:   "a deploy has lost the route's label",
		fails:  []siteAt{{"billing", publicWeb2}},
		apply:  redeployBilling(healthLabel),
		repair: redeployBilling(healthLabel, routeLabel("billing")),
	}, {
		name:   "Docker is down on the site's only machine",
		fails:  []siteAt{{"webmail", publicWeb1}},
		apply:  p.web2.step("systemctl stop docker"),
		repair: p.web2.step("systemctl start docker"),
	}}
}

// quietCase is traffic that resembles an outage in some way, but is none.
type quietCase struct {
	name, site string
	pattern    callPattern
	succeeds   bool // Whether most calls succeed, which shows that the traffic is what its name says.
}

func quietCases() []quietCase {
	eachSecond := func(patience time.Duration, paths ...string) callPattern {
		return callPattern{paths, time.Second, patience}
	}
	// With 50 errors in 15 minutes, a crawler cannot be told from customers.
	crawl := slices.Concat(slices.Repeat([]string{"/broken"}, 45), slices.Repeat([]string{"/missing"}, 180))
	return []quietCase{
		{"requests that succeed on a retry", "flaky", eachSecond(5*time.Second, "/retry", "/"), true},
		{"WebSockets", "chat", eachSecond(time.Minute, "/socket"), true},
		{"server-sent events", "ticker", eachSecond(time.Minute, "/events"), true},
		{"long polls", "inbox", eachSecond(time.Minute, "/after/25s"), true},
		{"polls that are always abandoned", "presence", eachSecond(5*time.Second, "/after/1h"), false},
		{"a third of the requests is cancelled", "typeahead", eachSecond(5*time.Second, "/", "/", "/after/1h"), true},
		{"a crawler finds 45 broken pages", "museum", callPattern{crawl, 5 * time.Second, 5 * time.Second}, false},
	}
}

// startQuietCases returns a function that ends the traffic, and checks that it has raised no problem and no alert.
func startQuietCases(p *productionFleet) (assertQuiet func()) {
	p.web1.sh("rollcall set flaky --retry-on 503 --wait")
	callers := make(map[string]*outsideCaller)
	for _, c := range quietCases() {
		callers[c.site] = p.startCaller(siteAt{c.site, publicWeb1}, c.pattern)
	}
	p.awaitWell()
	start := time.Now()
	return func() {
		for _, c := range quietCases() {
			tally := callers[c.site].tallySince(start)
			callers[c.site].stop()
			p.logf("%s: %s", c.name, tally)
			if tally.mostlySucceeds() != c.succeeds {
				p.T.Errorf("%s: the traffic is not as intended: %s", c.name, tally)
			}
			p.assertNeverNamed(start, c.name, c.site)
		}
	}
}

// doRoutineWork checks that the status returns to "all is well" by itself after each task, and that no alert fires.
func doRoutineWork(p *productionFleet) {
	p.addSite(p.web1, "webmail") // A reboot would otherwise be a real outage of this site.
	isNotWell := func(v operatorView) bool { return !v.isWell() }
	for _, task := range []struct {
		name         string
		do           func()
		isFalseAlarm func(operatorView) bool
	}{
		{"add a site", func() {
			p.addSite(p.web1, "promo")
			p.call("promo", publicWeb1)
		}, operatorView.hasFiringAlert},
		{"deploy", func() { p.onBothMachines(p.pageCommand("rollcall replace")) }, isNotWell},
		{"reload", func() { p.onBothMachines("systemctl reload rollcall-envoy rollcall-eds") }, isNotWell},
		{"retire a site", func() {
			p.awaitEstablished()
			// The DNS record and the caller stay, as they do for a while in practice.
			delete(p.callers, siteAt{"promo", publicWeb1})
			p.web1.sh("rollcall stop promo; docker rm promo; rollcall retire promo")
		}, operatorView.hasFiringAlert},
		{"reboot a machine", func() {
			p.shutDownWeb2()
			time.Sleep(10 * time.Second) // A real machine spends this time in its firmware and kernel.
			p.bootWeb2()
		}, operatorView.hasFiringAlert},
		// The slowest problems appear two minutes after their cause, which could be the shutdown.
		{"leave the fleet alone", func() { time.Sleep(2 * time.Minute) }, isNotWell},
	} {
		p.logf("routine work: %s", task.name)
		start := time.Now()
		task.do()
		p.awaitWell()
		p.awaitDelayedAlerts()
		p.assertNever(start, task.name, task.isFalseAlarm)
	}
	p.web1.mentions("rollcall status", "all is well")
	p.web2.mentions("rollcall status", "all is well")
}
