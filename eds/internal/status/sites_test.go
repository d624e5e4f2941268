package status

import (
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/eds/internal/dismissal"
	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
	"github.com/rollcall-fleet/rollcall/eds/internal/sitecerts"
	"github.com/rollcall-fleet/rollcall/eds/internal/sitecheck"
)

// siteSince returns a site of the service shop. If it is degraded, its address went down at the given time.
func siteSince(host, state string, since time.Time) sitecheck.Report {
	site := client.Site{Host: host, Services: []string{"shop"}, State: state, Since: since}
	if state == client.SiteDegraded {
		site.Addresses = []client.SiteAddress{
			{Address: netip.MustParseAddr("192.0.2.1"), Machine: "web-1", State: client.SiteDown, Since: since},
		}
	}
	return sitecheck.Report{Site: site}
}

func inputWithSites(sites ...sitecheck.Report) Input {
	shop := service("shop", endpoint("10.0.0.1:80", registry.StateHealthy, true))
	return Input{Now: time.Now(), Snapshot: settled(shop), Sites: sites}
}

func requireOnlySiteFinding(t *testing.T, found []client.Finding, want string) {
	t.Helper()
	if len(found) != 1 || !strings.Contains(found[0].Text, want) {
		t.Fatalf("the findings are %+v, want one with %q", found, want)
	}
}

func TestDownSiteNamesTheCommandThatEndsIt(t *testing.T) {
	site := siteSince("a.test", client.SiteDown, time.Now().Add(-1000*time.Hour))
	site.Reason = "the name is not in DNS"
	in := inputWithSites(site)
	// A service that serves does not explain the outage.
	if f := Evaluate(in).Problems[0]; f.IfIntended != "rollcall dismiss site_down a.test" || !strings.HasSuffix(f.Text, site.Reason) {
		t.Errorf("the problem is %+v", f)
	}
	in.Sites[0].IsStopped = true
	in.Snapshot = settled()
	if f := Evaluate(in).Problems[0]; f.IfIntended != "rollcall retire shop" {
		t.Errorf("with a stopped service, the problem is %+v", f)
	}
	_, retired := Dismiss([]Report{ReportOf(in)}, dismissal.Dismissal{Kind: "empty", Service: "shop"})
	requireOnlySiteFinding(t, retired, "a.test")
}

func TestSitesLastAddressIsNeverToLeaveDNS(t *testing.T) {
	site := siteSince("a.test", client.SiteDegraded, time.Now())
	site.StrayAddresses = []netip.Addr{site.Addresses[0].Address}
	requireOnlySiteFinding(t, Evaluate(inputWithSites(site)).Problems, "its Envoy is not connected")
}

func TestDismissedAddressIsReportedForAHostThatFailsLater(t *testing.T) {
	earlier := time.Now().Add(-time.Hour)
	in := inputWithSites(siteSince("a.test", client.SiteDegraded, earlier), siteSince("b.test", client.SiteDegraded, time.Now()))
	requireOnlySiteFinding(t, Evaluate(in).Problems, "callers of a.test, b.test to 192.0.2.1 (web-1)")
	in.Dismissed = dismissal.Set{{Kind: "address_down", Name: "192.0.2.1", Through: earlier}}
	requireOnlySiteFinding(t, Evaluate(in).Problems, "callers of b.test to")
}

func TestUnwatchedSiteIsOnlyANoteUntilTheLastEnvoyStaysAway(t *testing.T) {
	site := siteSince("a.test", client.SiteNotWatched, time.Time{})
	site.UnwatchedSince = time.Now()
	site.NoEnvoySince = time.Now().Add(-time.Minute)
	in := inputWithSites(site)
	requireOnlySiteFinding(t, Evaluate(in).Notes, "a.test: not watched")
	if problems := Evaluate(in).Problems; len(problems) > 0 {
		t.Fatalf("the problems are %+v", problems)
	}
	in.Now = in.Now.Add(time.Minute)
	requireOnlySiteFinding(t, Evaluate(in).Problems, "no HTTPS Envoy is connected to serve a.test")
}

func TestAddressThatNeverPassedIsNamedOnceInTheNote(t *testing.T) {
	ip, earlier := netip.MustParseAddr("192.0.2.2"), time.Now().Add(-time.Hour)
	in := inputWithSites(siteSince("b.test", client.SiteUp, time.Time{}), siteSince("c.test", client.SiteUp, time.Time{}))
	for i := range in.Sites {
		in.Sites[i].Addresses = []client.SiteAddress{{Address: ip, State: client.SiteNotWatched, Reason: "refused"}}
		in.Sites[i].UnwatchedAddresses = map[netip.Addr]time.Time{ip: in.Now}
	}
	in.Dismissed = dismissal.Set{{Kind: "not_watched", Through: earlier}}
	got := Evaluate(in)
	requireOnlySiteFinding(t, got.Notes, "192.0.2.2: not watched")
	requireOnlySiteFinding(t, got.Notes, "(b.test at 192.0.2.2: refused)")
	if len(got.Problems) > 0 {
		t.Errorf("the problems are %+v", got.Problems)
	}

	typo := sitecheck.Report{Host: "a.test", Reason: "not in DNS", UnwatchedSince: earlier}
	in.Sites = append(in.Sites, typo)
	requireOnlySiteFinding(t, Evaluate(in).Notes, "a.test, 192.0.2.2: not watched")
	requireOnlySiteFinding(t, Evaluate(in).Notes, "(a.test: not in DNS; b.test at 192.0.2.2: refused)")
}

// siteWithExpiredCertificate returns a site that is down at both of its addresses.
func siteWithExpiredCertificate() sitecheck.Report {
	site := siteSince("a.test", client.SiteDown, time.Now())
	for _, ip := range []string{"192.0.2.1", "192.0.2.2"} {
		site.Addresses = append(site.Addresses, client.SiteAddress{
			Address: netip.MustParseAddr(ip), State: client.SiteDown, Reason: sitecheck.ReasonExpired, Since: site.Since,
		})
	}
	return site
}

func preventsRenewal(f client.Finding) bool {
	return strings.Contains(f.Text, "out of DNS") || strings.Contains(f.Text, "route rm")
}

func TestOwnExpiredCertificateGetsAdviceThatWorksWithoutAutoHTTPS(t *testing.T) {
	problems := Evaluate(inputWithSites(siteWithExpiredCertificate())).Problems
	if len(problems) != 3 {
		t.Fatalf("the problems are %+v, want the site and its two addresses", problems)
	}
	for _, p := range problems {
		if preventsRenewal(p) || !strings.Contains(p.Text, sitecheck.ReasonExpired+"; renew Envoy's certificate file") || p.Command != "" {
			t.Errorf("the problem is %+v", p)
		}
	}
}

func TestFailedRenewalIsTheCauseOfAnExpiredSite(t *testing.T) {
	in := inputWithSites(siteWithExpiredCertificate())
	in.SiteCerts = []sitecerts.Finding{{Host: "a.test", Text: "port 80 does not answer", IsProblem: true}}
	problems := Evaluate(in).Problems
	if len(problems) != 4 || problems[0].Kind != "site_certificate" {
		t.Fatalf("the problems are %+v, want the certificate and its three effects", problems)
	}
	for _, p := range problems[1:] {
		if preventsRenewal(p) || p.Because != "site_certificate a.test" || p.Command != "rollcall certs list" {
			t.Errorf("the problem is %+v", p)
		}
	}
}

func TestOnlyAnOldServerWithAnExpiredCertificateShouldLeaveDNS(t *testing.T) {
	site := siteWithExpiredCertificate()
	site.State = client.SiteDegraded
	site.Addresses[0].State = client.SiteUp
	requireOnlySiteFinding(t, Evaluate(inputWithSites(site)).Problems, "renew")
	site.StrayAddresses = []netip.Addr{site.Addresses[1].Address}
	requireOnlySiteFinding(t, Evaluate(inputWithSites(site)).Problems, "take it out of DNS")
	site.Addresses[1].Machine = "web-2"
	requireOnlySiteFinding(t, Evaluate(inputWithSites(site)).Problems, "renew")
}

func TestOldServerIsNotBlamedWhenTheSitesEnvoyStops(t *testing.T) {
	site := siteWithExpiredCertificate()
	site.StrayAddresses = []netip.Addr{site.Addresses[0].Address}
	site.Addresses[1].Reason = "port 443 refuses connections"
	site.Reason = "at 192.0.2.2, port 443 refuses connections"
	if f := describeDownSite(Input{}, site); f.Because != "address_down 192.0.2.2" || !strings.Contains(f.Symptom, site.Reason) {
		t.Errorf("the problem is %+v", f)
	}
	site.Addresses = site.Addresses[:1]
	if f := describeDownSite(Input{}, site); f.Because != "address_down 192.0.2.1" || strings.Contains(f.Text, "renew") {
		t.Errorf("with only the old server in DNS, the problem is %+v", f)
	}
}
