package activity

import (
	"slices"
	"time"

	"github.com/rollcall-fleet/rollcall/client"
)

// The values of client.EndpointChange.Change.
const (
	started   = "started"
	stopped   = "stopped"
	crashed   = "crashed"
	failing   = "failing"
	recovered = "recovered"
)

const (
	// coalescePeriod is how long after a change the similar ones of its service are combined with it.
	coalescePeriod = 10 * time.Second
	// exitPeriod is how long a process may fail its checks on its way out, without that being a failure of its own.
	exitPeriod = 10 * time.Second
)

// findEndpointChanges returns the changes of one service's runs, oldest first.
func findEndpointChanges(runs []*run) []client.EndpointChange {
	var changes []client.EndpointChange
	for _, r := range runs {
		changes = append(changes, r.changes()...)
	}
	slices.SortStableFunc(changes, func(a, b client.EndpointChange) int { return a.At.Compare(b.At) })

	var combined []client.EndpointChange
	latest := make(map[string]int) // The index in combined of the latest change of each kind.
	for _, c := range changes {
		if i, exists := latest[c.Change]; exists && c.At.Sub(combined[i].At) <= coalescePeriod && c.Host != combined[i].Host {
			combined[i].Count++
			continue
		}
		latest[c.Change] = len(combined)
		combined = append(combined, c)
	}
	return combined
}

// changes returns what happened to r, except for the starts and stops that a deploy or a reboot explains.
func (r *run) changes() (list []client.EndpointChange) {
	add := func(at time.Time, change, cause string) {
		list = append(list, client.EndpointChange{
			At:      at,
			Service: r.service,
			Change:  change,
			Count:   1,
			Host:    r.address,
			Machine: r.machineTag,
			Cause:   cause,
		})
	}
	switch {
	case r.came.IsZero(), r.starting, r.cameInReboot:
	case r.isReturn:
		add(r.came, recovered, "")
	case !r.isSuccessor && !r.addsVersion:
		add(r.arrived(), started, "")
	}
	for i, e := range r.troubles {
		isLast := i == len(r.troubles)-1
		switch {
		case i%2 == 1:
			add(e.At, recovered, "")
		case isLast && r.hasEnded() && r.went.Sub(e.At) <= exitPeriod:
		case e.Failing != "":
			add(e.At, failing, e.Failing)
		default:
			add(e.At, failing, e.Cause)
		}
	}
	isOrderly := r.stopped || r.shutDown
	switch {
	case !r.hasEnded(), r.starting, r.wentInReboot:
	case r.crashed && !isOrderly:
		add(r.went, crashed, r.endCause)
	case r.silent && !isOrderly:
		add(r.went, failing, r.endCause)
	case !r.isReplaced:
		add(r.went, stopped, "")
	}
	return list
}
