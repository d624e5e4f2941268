package status

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/eds/internal/finding"
	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
	"github.com/rollcall-fleet/rollcall/eds/internal/reports/observed"
	"github.com/rollcall-fleet/rollcall/internal/util/plural"
	"github.com/rollcall-fleet/rollcall/internal/util/sanitize"
)

const (
	// detectionSpread is how much later than the first EDS server the others may notice that a machine has failed.
	detectionSpread = 3 * time.Second
	maxUnreached    = 1000 // Limits each list in a Reachability.
)

// Reachability says which machines one EDS server cannot reach. Comparing it between servers distinguishes a broken
// link from a machine that is down.
type Reachability struct {
	// The machines on which some endpoint does not answer this server, and no endpoint is healthy.
	Unreached []netip.Addr `json:"unreached,omitempty"`
	Outages   []Outage     `json:"outages,omitempty"`
}

// Outage describes a finding whose endpoints all fail to answer, which means that the network may be at fault.
type Outage struct {
	Key       string       `json:"key"`               // The finding's key, as in client.Finding.Because.
	Subject   string       `json:"subject,omitempty"` // Such as "machine web-1". Empty for a service's guard.
	Machines  []netip.Addr `json:"machines"`
	Endpoints int          `json:"endpoints"`
	Services  []string     `json:"services,omitempty"`
	// Whether their processes have answered over another path, so that the network is certainly at fault.
	Alive bool `json:"alive,omitempty"`
}

func doesNotAnswer(d downEndpoint) bool {
	return d.State == registry.StateSilent || d.State == registry.StateContradicted
}

// newOutage returns the Outage for a finding about the endpoints, or false if any of them has failed in another way.
func newOutage(key, subject string, endpoints []downEndpoint) (Outage, bool) {
	o := Outage{Key: key, Subject: subject, Endpoints: len(endpoints), Alive: true}
	machines := make(map[netip.Addr]bool)
	services := make(map[string]bool)
	for _, d := range endpoints {
		if !doesNotAnswer(d) {
			return Outage{}, false
		}
		machines[d.Addr.Addr()] = true
		services[d.service] = true
		o.Alive = o.Alive && d.State == registry.StateContradicted
	}
	o.Machines = slices.SortedFunc(maps.Keys(machines), netip.Addr.Compare)
	o.Services = sanitize.ShortList(slices.Sorted(maps.Keys(services)))
	return o, len(endpoints) > 0
}

// reachability returns what this server cannot reach, or nil if that is too much to list.
func (s *statusBuilder) reachability(snap *registry.Snapshot) *Reachability {
	r := new(Reachability)
	unreached := make(map[netip.Addr]bool)
	for _, list := range s.causes.downByService {
		for _, d := range list {
			if doesNotAnswer(d) {
				unreached[d.Addr.Addr()] = true
			}
		}
	}
	if len(unreached) == 0 {
		return r
	}
	working := observed.WorkingMachines(snap)
	maps.DeleteFunc(unreached, func(ip netip.Addr, _ bool) bool { return working[ip] })
	r.Unreached = slices.SortedFunc(maps.Keys(unreached), netip.Addr.Compare)
	for _, c := range s.causes.found {
		if o, ok := newOutage(c.key(), c.subject(), c.endpoints); ok && c.kind != finding.KindVersionDown {
			r.Outages = append(r.Outages, o)
		}
	}
	// A machine with a single endpoint is not a shared cause, and appears only as the guard of that endpoint's service.
	for _, svc := range snap.Services {
		held := slices.DeleteFunc(slices.Clone(s.causes.downByService[svc.Name]), func(d downEndpoint) bool { return !d.Held })
		if o, ok := newOutage(findingKey(string(finding.KindGuarded), svc.Name, ""), "", held); ok {
			r.Outages = append(r.Outages, o)
		}
	}
	if len(r.Unreached) > maxUnreached || len(r.Outages) > maxUnreached {
		return nil
	}
	return r
}

// describe says that the servers in blocked cannot reach the subject, and that those in reaching can.
func (o Outage) describe(age time.Duration, blocked, reaching []string) (symptom, advice string) {
	symptom = fmt.Sprintf("%s cannot reach %s (%s, for %s)",
		serverList(blocked), o.Subject, plural.Count(o.Endpoints, "endpoint"), roundDuration(age))
	if len(reaching) > 0 {
		symptom += ", but " + serverList(reaching) + " can"
	} else {
		symptom += ", but the processes there are alive"
	}
	symptom += ": check the network and the firewalls in between"
	if len(reaching) == 0 {
		symptom += ", and the load there" // An overloaded machine's health checks time out too.
	}
	if len(o.Services) > 1 {
		advice = "affected services: " + strings.Join(o.Services, ", ")
	}
	return symptom, advice
}

func serverList(addresses []string) string {
	list := strings.Join(sanitize.ShortList(slices.Sorted(slices.Values(addresses))), ", ")
	if len(addresses) == 1 {
		return "EDS server " + list
	}
	return "EDS servers " + list
}

// nameBlockedServers rewrites the findings about endpoints that only some EDS servers cannot reach. Each server's own
// text says that the endpoints are down, which the others know to be false.
func nameBlockedServers(findings []client.Seen, reports []Report, now time.Time, localID string) {
	for i := range findings {
		f := &findings[i]
		outage, blocked, reaching := compareReach(f, reports)
		if !outage.Alive && now.Sub(f.Since) < detectionSpread {
			reaching = nil // The other servers may not have noticed the failure yet.
		}
		isGuard := outage.Subject == ""
		switch {
		case len(blocked) == 0: // The finding is not about endpoints that fail to answer.
			continue
		case len(reaching) == 0 && (!outage.Alive || isGuard): // There is nothing to add to the text.
			continue
		case isGuard:
			addAdvice(&f.Finding,
				fmt.Sprintf("that is the view of %s, but %s can reach them", serverList(blocked), serverList(reaching)))
		default:
			symptom, advice := outage.describe(now.Sub(f.Since), blocked, reaching)
			f.Symptom, f.Advice = sanitize.Clean(symptom), sanitize.Clean(advice)
			f.Finding = withText(f.Finding)
		}
		if !slices.Contains(f.SeenBy, localID) {
			f.Command = strings.Replace(f.Command, "rollcall hosts", "rollcall hosts --at "+f.SeenBy[0], 1)
		}
	}
}

// compareReach returns the outage behind a finding, if any, with the gossip addresses of the servers that report it and
// of those that reach all of its machines.
func compareReach(f *client.Seen, reports []Report) (outage Outage, blocked, reaching []string) {
	key := keyOf(&f.Finding)
	for _, r := range reports {
		if !slices.Contains(f.SeenBy, r.Server.ID) {
			continue
		}
		blocked = append(blocked, r.GossipAddr)
		if r.Reach == nil {
			continue
		}
		if i := slices.IndexFunc(r.Reach.Outages, func(o Outage) bool { return o.Key == key }); i >= 0 {
			outage = r.Reach.Outages[i]
		}
	}
	if outage.Key == "" {
		return outage, nil, nil
	}
	for _, r := range reports {
		knowsItsReach := r.Reach != nil && r.Settled && !r.Isolated
		if !knowsItsReach || slices.Contains(f.SeenBy, r.Server.ID) {
			continue
		}
		isUnreached := func(ip netip.Addr) bool { return slices.Contains(r.Reach.Unreached, ip) }
		if !slices.ContainsFunc(outage.Machines, isUnreached) {
			reaching = append(reaching, r.GossipAddr)
		}
	}
	return outage, blocked, reaching
}
