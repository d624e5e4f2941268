package status

import (
	"cmp"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/eds/internal/dismissal"
	"github.com/rollcall-fleet/rollcall/eds/internal/finding"
	"github.com/rollcall-fleet/rollcall/eds/internal/sitecheck"
)

const (
	// noEnvoyGrace is how long a fleet may be without an HTTPS Envoy, as during a reboot, if no check can tell more.
	noEnvoyGrace = 2 * time.Minute
	// allSites is the name of a finding about every site. It has no dot, so no site has that name.
	allSites = "https"
)

// checkSites reports the public hosts that used to work, and now fail at some or all of their addresses.
func (s *statusBuilder) checkSites(in Input) {
	for _, site := range in.Sites {
		if site.State == client.SiteDown {
			s.addProblem(finding.KindSiteDown, describeDownSite(in, site))
		}
	}
	s.checkSiteAddresses(in)
	s.checkLastHTTPSEnvoy(in)
	s.checkUnwatchedSites(in)
}

func describeDownSite(in Input, site sitecheck.Report) client.Finding {
	// The dismissal has no service, because the host may lead to another one while it is down.
	f := dismissible(finding.KindSiteDown, client.Finding{
		Name:    site.Host,
		Since:   site.Since,
		Symptom: fmt.Sprintf("%s has been down for %s: ", site.Host, roundDuration(in.Now.Sub(site.Since))),
	})
	if len(site.Services) == 1 {
		f.Service = site.Services[0]
	}
	if site.HasLoss {
		f.Command = "rollcall routes"
	}
	culprits := addressesToBlame(site)
	if len(culprits) > 0 && !site.IsStopped {
		f.Because = findingKey(string(finding.KindAddressDown), "", culprits[0].Address.String())
	}
	hasExpired := slices.ContainsFunc(culprits, func(a client.SiteAddress) bool { return needsRenewal(site, a) })
	if hasExpired && !site.HasLoss {
		f.Symptom += sitecheck.ReasonExpired
		return withRenewalAdvice(f, in.SiteCerts, site.Host)
	}
	f.Symptom += site.Reason
	return f
}

// retiresSite reports whether f is about a site that is down, and d is a `rollcall retire` of the service behind it. f can
// be the only finding that is left about the service. served lists the services that have an endpoint in service.
func retiresSite(d dismissal.Dismissal, f client.Finding, served []string) bool {
	isAboutService := f.Kind == string(finding.KindSiteDown) && f.Service != ""
	return isAboutService && d.Matches(string(finding.KindEmpty), f.Service, "") && !slices.Contains(served, f.Service)
}

func isAddressDown(a client.SiteAddress) bool { return a.State == client.SiteDown }

// addressesToBlame returns the addresses that explain a site's outage. Stray ones do so only if no other is down, because
// the site has worked without them.
func addressesToBlame(site sitecheck.Report) []client.SiteAddress {
	var watched, stray []client.SiteAddress
	for _, a := range site.Addresses {
		switch {
		case !isAddressDown(a):
		case slices.Contains(site.StrayAddresses, a.Address):
			stray = append(stray, a)
		default:
			watched = append(watched, a)
		}
	}
	if len(watched) == 0 {
		return stray
	}
	return watched
}

// needsRenewal reports whether a down address has an expired certificate that the fleet is responsible for.
func needsRenewal(site sitecheck.Report, a client.SiteAddress) bool {
	isInFleet := a.Machine != "" || !slices.Contains(site.StrayAddresses, a.Address)
	return isInFleet && a.Reason == sitecheck.ReasonExpired
}

// addressOutage is the failure of one site at one address.
type addressOutage struct {
	client.SiteAddress
	site sitecheck.Report
}

// checkSiteAddresses reports each address that is down once, however many hosts it serves.
func (s *statusBuilder) checkSiteAddresses(in Input) {
	hosts := make(map[netip.Addr][]string)
	servedBefore := make(map[netip.Addr][]string) // The hosts whose checks have passed at the address.
	earliest := make(map[netip.Addr]addressOutage)
	for _, site := range in.Sites {
		for _, a := range site.Addresses {
			// Dismissals apply to each host, so that one of them cannot hide a host that fails later.
			if !isAddressDown(a) || in.Dismissed.Covers(string(finding.KindAddressDown), "", a.Address.String(), a.Since) {
				continue
			}
			hosts[a.Address] = append(hosts[a.Address], site.Host)
			if !slices.Contains(site.StrayAddresses, a.Address) {
				servedBefore[a.Address] = append(servedBefore[a.Address], site.Host)
			}
			if first, known := earliest[a.Address]; !known || a.Since.Before(first.Since) {
				earliest[a.Address] = addressOutage{a, site}
			}
		}
	}
	for _, ip := range slices.SortedFunc(maps.Keys(hosts), netip.Addr.Compare) {
		f := s.describeDownAddress(in, earliest[ip], hosts[ip])
		f.Affects = affectedSites(servedBefore[ip])
		s.addProblem(finding.KindAddressDown, f)
	}
}

func (s *statusBuilder) describeDownAddress(in Input, outage addressOutage, hosts []string) client.Finding {
	ip := outage.Address
	mainAddr := cmp.Or(outage.site.MainAddresses[ip], ip)
	f := dismissible(finding.KindAddressDown, client.Finding{
		Name:    ip.String(),
		Since:   outage.Since,
		Because: cmp.Or(keyForDeadEnvoyAt(in, mainAddr), s.causes.keyForIP(mainAddr)),
	})
	place := ip.String()
	if outage.Machine != "" {
		place += " (" + outage.Machine + ")"
	}
	f.Symptom = fmt.Sprintf("DNS sends callers of %s to %s, but %s", joinFirst(maxListedPerKind, hosts), place, outage.Reason)
	switch {
	case slices.Contains(outage.site.RecoveringAddresses, ip):
		f.Advice = joinClauses(f.Advice, "the last check there passed, so this may already be over")
	case needsRenewal(outage.site, outage.SiteAddress):
		f = withRenewalAdvice(f, in.SiteCerts, outage.site.Host)
	case isDispensable(ip, hosts, in.Sites):
		f.Advice = joinClauses(f.Advice, "no check there has ever passed, so repair it or take it out of DNS")
	}
	return f
}

// isDispensable reports whether an address has never served any of the hosts, and each of them works at another address.
func isDispensable(ip netip.Addr, hosts []string, sites []sitecheck.Report) bool {
	for _, site := range sites {
		worksElsewhere := slices.ContainsFunc(site.Addresses, func(a client.SiteAddress) bool { return a.State == client.SiteUp })
		mayNeedIt := !worksElsewhere || !slices.Contains(site.StrayAddresses, ip)
		if mayNeedIt && slices.Contains(hosts, site.Host) {
			return false
		}
	}
	return true
}

// checkLastHTTPSEnvoy reports that no Envoy serves the sites any more. It is for servers that can check none of them.
func (s *statusBuilder) checkLastHTTPSEnvoy(in Input) {
	var hosts []string
	for _, site := range in.Sites {
		isAbandoned := !site.NoEnvoySince.IsZero() && in.Now.Sub(site.NoEnvoySince) >= noEnvoyGrace
		if !isAbandoned || site.State != client.SiteNotWatched {
			return
		}
		hosts = append(hosts, site.Host)
	}
	if len(hosts) == 0 {
		return
	}
	since := in.Sites[0].NoEnvoySince
	s.addProblem(finding.KindSiteDown, dismissible(finding.KindSiteDown, client.Finding{
		Name:    allSites,
		Since:   since,
		Command: "rollcall clients",
		Symptom: "no HTTPS Envoy is connected to serve " + joinFirst(maxListedPerKind, hosts),
		Advice:  fmt.Sprintf("the last one left %s ago", roundDuration(in.Now.Sub(since))),
	}))
}

// checkUnwatchedSites adds one note for the hosts and addresses whose outage this server would miss.
func (s *statusBuilder) checkUnwatchedSites(in Input) {
	addresses, reasons, latest := unwatchedAddresses(in.Sites)
	var hosts []string
	var first sitecheck.Report
	for _, site := range in.Sites {
		if site.UnwatchedSince.IsZero() {
			continue
		}
		if len(hosts) == 0 {
			first = site
		}
		if site.UnwatchedSince.After(latest) { // Another host is a new occurrence, which a dismissal does not cover.
			latest = site.UnwatchedSince
		}
		hosts = append(hosts, site.Host)
	}
	names := slices.Concat(hosts, addresses)
	if len(names) == 0 {
		return
	}
	if len(hosts) > 0 {
		reason := first.Reason
		if len(names) > 1 {
			reason = first.Host + ": " + reason
		}
		reasons = slices.Insert(reasons, 0, reason)
	}
	s.addNote(alwaysListed, finding.KindNotWatched, dismissible(finding.KindNotWatched, client.Finding{
		Since: latest,
		Symptom: fmt.Sprintf("%s: not watched by the EDS server %s, because no check from there has ever passed (%s)",
			joinFirst(maxListedPerKind, names), in.GossipAddr, strings.Join(reasons, "; ")),
	}))
}

// unwatchedAddresses returns the addresses at which a watched host has failed its trial, the reasons for the first few,
// and the end of the latest trial. Each address appears once, however many hosts it fails for.
func unwatchedAddresses(sites []sitecheck.Report) (addresses, reasons []string, latest time.Time) {
	seen := make(map[netip.Addr]bool)
	for _, site := range sites {
		for _, a := range site.Addresses {
			since, isUnwatched := site.UnwatchedAddresses[a.Address]
			if since.After(latest) {
				latest = since
			}
			if isUnwatched && !seen[a.Address] {
				seen[a.Address] = true
				addresses = append(addresses, a.Address.String())
				reasons = append(reasons, fmt.Sprintf("%s at %s: %s", site.Host, a.Address, a.Reason))
			}
		}
	}
	return addresses, reasons[:min(len(reasons), maxListedPerKind)], latest
}
