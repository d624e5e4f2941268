// Package activity finds deploys, reboots and crashes in the history. Nothing announces these to rollcall, so a deploy means
// only that new processes replaced endpoints of a service or added a version to it, and a reboot that all endpoints of a
// machine went and returned.
//
// The package is pure and stores nothing. Its results are only shown to people, and never affect traffic or the status.
package activity

import (
	"cmp"
	"net/netip"
	"slices"
	"time"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
)

// Activity lists what has happened to the endpoints, newest first.
type Activity struct {
	Deploys   []client.Deploy
	Reboots   []client.Reboot
	Endpoints []client.EndpointChange
}

// Find groups the entries of the history, which must be newest first. The Snapshot supplies the endpoints that have run
// for so long that their entries were evicted. joined has the names of machines by address, and may be nil.
func Find(entries []client.StateChange, snap *registry.Snapshot, joined map[netip.Addr]string) Activity {
	runs := runsOf(entries)
	names := newMachineNames(runs, joined)
	for _, r := range runs {
		r.machine = names.of(r.machineTag, r.address.Addr())
	}
	upSince := oldestRunning(snap, names)

	var found Activity
	for machine, own := range groupBy(runs, func(r *run) string { return r.machine }) {
		found.Reboots = append(found.Reboots, findReboots(machine, own, upSince[machine])...)
	}
	// Deploys come second, because they leave out the runs that findReboots has marked.
	endpoints := make(map[string][]*registry.Endpoint)
	for _, s := range snap.Services {
		endpoints[s.Name] = s.Endpoints
	}
	for service, own := range groupBy(runs, func(r *run) string { return r.service }) {
		found.Deploys = append(found.Deploys, findDeploys(own, unrecordedRuns(endpoints[service], own))...)
		found.Endpoints = append(found.Endpoints, findEndpointChanges(own)...) // This leaves out what the deploys explain.
	}
	slices.SortFunc(found.Endpoints, func(a, b client.EndpointChange) int {
		return cmp.Or(b.At.Compare(a.At), cmp.Compare(a.Service, b.Service), cmp.Compare(a.Change, b.Change))
	})
	slices.SortFunc(found.Deploys, func(a, b client.Deploy) int {
		return cmp.Or(b.Begin.Compare(a.Begin), cmp.Compare(a.Service, b.Service), cmp.Compare(a.To, b.To))
	})
	slices.SortFunc(found.Reboots, func(a, b client.Reboot) int {
		return cmp.Or(b.Begin.Compare(a.Begin), cmp.Compare(a.Machine, b.Machine))
	})
	return found
}

// Only returns what concerns a service and did not end before since. An empty name stands for all services. The
// lists are never nil, because the API omits a nil list, which means that the server does not report it.
func (a Activity) Only(service string, since time.Time) Activity {
	kept := Activity{Deploys: []client.Deploy{}, Reboots: []client.Reboot{}}
	for _, d := range a.Deploys {
		concernsService := service == "" || d.Service == service
		if concernsService && !d.End.Before(since) {
			kept.Deploys = append(kept.Deploys, d)
		}
	}
	for _, r := range a.Reboots {
		concernsService := service == "" || slices.Contains(r.Services, service)
		if concernsService && !r.End.Before(since) {
			kept.Reboots = append(kept.Reboots, r)
		}
	}
	for _, c := range a.Endpoints {
		concernsService := service == "" || c.Service == service
		if concernsService && !c.At.Before(since) {
			kept.Endpoints = append(kept.Endpoints, c)
		}
	}
	return kept
}

// groupBy keeps the order of the runs within each group.
func groupBy(runs []*run, key func(*run) string) map[string][]*run {
	groups := make(map[string][]*run)
	for _, r := range runs {
		k := key(r)
		groups[k] = append(groups[k], r)
	}
	return groups
}
