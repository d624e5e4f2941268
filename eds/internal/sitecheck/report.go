package sitecheck

import (
	"cmp"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/rollcall-fleet/rollcall/client"
)

// Report is the state of a host, with what the status needs in addition to explain it.
type Report struct {
	client.Site
	HasLoss        bool      // The host has lost its route or its endpoints.
	IsStopped      bool      // None of the host's services has an endpoint in service.
	UnwatchedSince time.Time // When the host's trial ended without a pass. Zero if it is watched or new.
	NoEnvoySince   time.Time // When the fleet's last HTTPS Envoy left. Zero while there is one.
	// The addresses of a watched host whose trial ended without a pass, and when it did. Those that are down are absent.
	UnwatchedAddresses map[netip.Addr]time.Time
	// The addresses that are down without ever having been watched, such as that of an old server.
	StrayAddresses []netip.Addr
	// The watched addresses that still count as down, although their last check passed.
	RecoveringAddresses []netip.Addr
	// Maps a public address to the one by which the fleet knows its machine, if any.
	MainAddresses map[netip.Addr]netip.Addr
}

// Reports returns the hosts that are being checked, sorted by name. It returns nothing while checks are suspended.
func (w *Watcher) Reports(now time.Time) []Report {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.reports(now)
}

func (w *Watcher) reports(now time.Time) (list []Report) {
	w.refresh(now) // An operator's command takes effect in the very next status.
	if w.opts.IsOff {
		return nil
	}
	view := fleetView{snapshot: w.opts.Snapshot()}
	for _, host := range slices.Sorted(maps.Keys(w.records)) {
		r := w.records[host]
		report := Report{
			Site:          r.describe(now, host),
			HasLoss:       r.hasLoss(),
			IsStopped:     r.hasLoss() && !view.isServing(r.Route),
			NoEnvoySince:  r.NoEnvoySince,
			MainAddresses: make(map[netip.Addr]netip.Addr),
		}
		if r.hasFailedTrial(now) {
			report.UnwatchedSince = r.AddedAt.Add(trialPeriod)
		}
		report.UnwatchedAddresses = r.unwatchedAddresses(now)
		report.StrayAddresses = r.strayAddresses()
		report.RecoveringAddresses = r.recoveringAddresses()
		for i, a := range report.Addresses {
			report.Addresses[i].Machine, report.MainAddresses[a.Address] = w.opts.MachineAt(a.Address)
		}
		list = append(list, report)
	}
	return list
}

// Sites returns the hosts that are being checked, and all other exact public hosts as not watched, sorted by name.
func (w *Watcher) Sites(now time.Time) (sites []client.Site) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, report := range w.reports(now) {
		sites = append(sites, report.Site)
	}
	reason := "no HTTPS Envoy is serving it"
	if w.opts.IsOff {
		reason = "site checks are turned off on this EDS server"
	}
	for host, r := range w.routesOf(w.opts.Snapshot()).public {
		if w.opts.IsOff || w.records[host] == nil {
			sites = append(sites, client.Site{Host: host, Services: r.Services, State: client.SiteNotWatched, Reason: reason})
		}
	}
	slices.SortFunc(sites, func(a, b client.Site) int { return strings.Compare(a.Host, b.Host) })
	return sites
}

func (r Record) describe(now time.Time, host string) client.Site {
	site := client.Site{Host: host, Services: r.Route.Services, State: client.SiteUp}
	for _, a := range r.Addresses {
		address := a.describe()
		if r.Loss.Kind == lostRoute {
			address = client.SiteAddress{Address: a.IP, State: client.SiteNotWatched, Reason: "the host has no route"}
		}
		if address.State == client.SiteDown {
			site.State = client.SiteDegraded
		}
		site.Addresses = append(site.Addresses, address)
	}
	isLost := r.hasLoss() && now.Sub(r.Loss.Since) >= outageDelay
	switch {
	case !r.IsWatched, isLost && r.IsNotInDNS:
		site.State = client.SiteNotWatched
		site.Reason = r.describeFailure()
	case isLost:
		site.State = client.SiteDown
		site.Reason = r.describeLoss()
		site.Since = r.outageSince()
	case r.FailedRounds >= roundsToDown:
		site.State = client.SiteDown
		site.Reason = r.describeFailure()
		site.Since = r.outageSince()
	}
	return site
}

func (r Record) unwatchedAddresses(now time.Time) map[netip.Addr]time.Time {
	if !r.IsWatched || r.Loss.Kind == lostRoute { // Without a route, no address is checked.
		return nil
	}
	since := make(map[netip.Addr]time.Time)
	for _, a := range r.Addresses {
		if a.hasFailedTrial(now) && a.DownSince.IsZero() {
			since[a.IP] = a.AddedAt.Add(trialPeriod)
		}
	}
	return since
}

func (r Record) strayAddresses() (stray []netip.Addr) {
	for _, a := range r.Addresses {
		if !a.isWatched() && !a.DownSince.IsZero() {
			stray = append(stray, a.IP)
		}
	}
	return stray
}

func (r Record) recoveringAddresses() (recovering []netip.Addr) {
	for _, a := range r.Addresses {
		if a.isWatched() && a.isRecovering() {
			recovering = append(recovering, a.IP)
		}
	}
	return recovering
}

// outageSince returns when the host stopped working, for whichever reason came first.
func (r Record) outageSince() time.Time {
	failedFirst := r.FailedRounds > 0 && r.FailingSince.Before(r.Loss.Since)
	if failedFirst || !r.hasLoss() {
		return r.FailingSince
	}
	return r.Loss.Since
}

func (r Record) describeLoss() string {
	services := strings.Join(r.Route.Services, " or ")
	if r.Loss.Kind == lostRoute {
		return "it is still in DNS, but has lost its route to " + services
	}
	return "no endpoint of " + services + " is in service"
}

func (r Record) describeFailure() string {
	if r.IsNotInDNS {
		return "the name is not in DNS"
	}
	if len(r.Addresses) == 0 {
		return "DNS has returned no usable address"
	}
	// An address that has worked says more about an outage than one that never has.
	a := slices.MaxFunc(r.Addresses, func(a, b Address) int { return cmp.Compare(a.Passes, b.Passes) })
	return fmt.Sprintf("at %s, %s", a.IP, cmp.Or(a.describe().Reason, a.Reason))
}

func (a Address) describe() client.SiteAddress {
	address := client.SiteAddress{Address: a.IP, State: client.SiteNotWatched, Reason: a.Reason, Since: a.DownSince}
	switch {
	case !a.DownSince.IsZero():
		address.State = client.SiteDown
	case a.isWatched():
		address.State = client.SiteUp
		address.Reason = ""
	case a.Passes > 0 && a.Failures == 0:
		address.Reason = "only one check has passed so far"
	case !a.RetryAt.IsZero():
		address.Reason += "; it is checked hourly, next after " + a.RetryAt.UTC().Format("15:04 MST")
	}
	return address
}
