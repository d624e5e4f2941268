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
	"github.com/rollcall-fleet/rollcall/eds/internal/finding"
	"github.com/rollcall-fleet/rollcall/eds/internal/override/zoneaware"
	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/agentproto"
	"github.com/rollcall-fleet/rollcall/internal/util/sanitize"
)

// causeKey identifies something that down endpoints can have in common: a zone, a machine, or one version of a service.
type causeKey struct {
	kind          finding.Kind
	service, name string
}

// causeIndex holds the likely root causes of an outage. A cause is a zone, machine or version whose endpoints are all
// down while endpoints elsewhere are up.
//
// Each line of the status is a finding: either a problem, which needs attention, or an informational note. A finding
// refers to its cause by a key in its Because field, so that one incident is shown as one problem. For example, if a
// machine fails and three services lose endpoints, their three findings are all listed under that machine.
type causeIndex struct {
	found         []*cause
	byEndpoint    map[*registry.Endpoint]*cause
	downByService map[string][]downEndpoint // Down endpoints by service name.
	downCount     int                       // Total number of endpoints in downByService.
	lostMachines  map[netip.Addr]*cause     // See checkLostMachines. These causes list no endpoints.
}

// cause is a zone, machine or version together with the down endpoints that it explains.
type cause struct {
	causeKey
	endpoints []downEndpoint
	services  []string // Sorted names of the services that those endpoints belong to.
	region    string   // Set if the cause is a whole region. See addRegionCauses.
}

// findCauses groups the down endpoints by what they have in common. It tries regions, zones, machines and versions in
// turn, so that each endpoint is attributed to the broadest cause that fits.
func findCauses(snap *registry.Snapshot) causeIndex {
	c := causeIndex{byEndpoint: make(map[*registry.Endpoint]*cause), downByService: make(map[string][]downEndpoint)}
	upCounts := make(map[string]int) // Keyed by service. The key "" holds the total.
	for _, svc := range snap.Services {
		list, up := downEndpoints(svc)
		upCounts[""] += up
		if len(list) > 0 {
			c.downByService[svc.Name] = list
			c.downCount += len(list)
			upCounts[svc.Name] = up
		}
	}
	if c.downCount < 2 { // A shared cause needs at least two down endpoints.
		return c
	}
	c.addRegionCauses(snap, upCounts)
	addCauses(&c, snap, upCounts, zoneOf, func(zone fleet.Locality) causeKey {
		return causeKey{kind: finding.KindZoneDown, name: zoneaware.NameOf(zone)}
	})
	addCauses(&c, snap, upCounts, groupByMachine(snap), func(machine machineID) causeKey {
		return causeKey{kind: finding.KindMachineDown, name: machine.String()}
	})
	addCauses(&c, snap, upCounts, versionOf, func(v serviceVersion) causeKey {
		return causeKey{kind: finding.KindVersionDown, service: v.service, name: v.version}
	})
	return c
}

func zoneOf(_ string, e *registry.Endpoint) fleet.Locality { return e.Locality }

// serviceVersion identifies one version of a service. It is zero for an endpoint without a version tag.
type serviceVersion struct{ service, version string }

func versionOf(service string, e *registry.Endpoint) serviceVersion {
	if e.Tags["version"] == "" {
		return serviceVersion{}
	}
	return serviceVersion{service, e.Tags["version"]}
}

// machineID identifies a machine by the name that its agent reports, or by its IP address if it has no name.
type machineID struct {
	name string
	ip   netip.Addr
}

func (m machineID) String() string {
	if m.ip.IsValid() {
		return m.ip.String()
	}
	return m.name
}

func machineOf(_ string, e *registry.Endpoint) machineID {
	if name := e.Tags[agentproto.TagMachine]; name != "" {
		return machineID{name: name}
	}
	return machineID{ip: e.Addr.Addr()}
}

// groupByMachine is like machineOf, but makes no group for an IP address that has a healthy endpoint. Containers are grouped by
// machine name and other endpoints by IP address, so a healthy container would otherwise not show that its machine is up.
// A healthy container also prevents a group under its machine's former name, which containers that exited before a rename keep.
func groupByMachine(snap *registry.Snapshot) func(string, *registry.Endpoint) machineID {
	working, hasWorkingContainer := make(map[netip.Addr]bool), make(map[netip.Addr]bool)
	for _, svc := range snap.Services {
		for _, e := range svc.Endpoints {
			if e.State == registry.StateHealthy && !failsOnlyRequests(e) {
				ip := e.Addr.Addr()
				working[ip] = true
				hasWorkingContainer[ip] = hasWorkingContainer[ip] || machineOf(svc.Name, e).name != ""
			}
		}
	}
	return func(service string, e *registry.Endpoint) machineID {
		machine := machineOf(service, e)
		if working[machine.ip] || hasWorkingContainer[e.Addr.Addr()] {
			return machineID{}
		}
		return machine
	}
}

// addCauses groups the down endpoints that have no cause yet by the value of groupBy, and records the groups that
// qualify as causes. A group does not qualify if an endpoint with the same value is up, or if there is no healthy
// endpoint to compare it with: a service that runs in only one zone may be down for a reason unrelated to the zone. The
// zero value of K means that the endpoint belongs to no group.
func addCauses[K comparable](
	c *causeIndex,
	snap *registry.Snapshot,
	upCounts map[string]int,
	groupBy func(service string, e *registry.Endpoint) K,
	newKey func(K) causeKey,
) {
	if len(c.byEndpoint) == c.downCount {
		return
	}
	var noGroup K
	groups := make(map[K]*cause)
	for i := range snap.Services {
		service := snap.Services[i].Name
		for _, d := range c.downByService[service] {
			value := groupBy(service, d.Endpoint)
			if value == noGroup || c.byEndpoint[d.Endpoint] != nil {
				continue
			}
			g := groups[value]
			if g == nil {
				g = &cause{causeKey: newKey(value)}
				groups[value] = g
			}
			g.endpoints = append(g.endpoints, d)
			// The services are visited in order, so this one can only be the last in the list.
			isListed := len(g.services) > 0 && g.services[len(g.services)-1] == service
			if !isListed {
				g.services = append(g.services, service)
			}
		}
	}
	maps.DeleteFunc(groups, func(_ K, g *cause) bool {
		return len(g.endpoints) < 2 || !g.hasHealthyBaseline(upCounts) || g.isPartlyReachable()
	})
	for i := range snap.Services {
		if len(groups) == 0 {
			return
		}
		service := snap.Services[i].Name
		for _, e := range snap.Services[i].Endpoints {
			// One endpoint that is known to work rules out its group as a cause, even if it is drained.
			serves := e.Served && !e.IsDown() && e.State != registry.StateUnprobed
			if (serves || e.State == registry.StateHealthy) && !failsOnlyRequests(e) {
				delete(groups, groupBy(service, e))
			}
		}
	}
	qualified := slices.SortedFunc(maps.Values(groups), func(a, b *cause) int {
		return cmp.Or(strings.Compare(a.service, b.service), strings.Compare(a.name, b.name))
	})
	for _, g := range withoutEmptiedPlaces(snap, qualified) {
		c.found = append(c.found, g)
		for _, d := range g.endpoints {
			c.byEndpoint[d.Endpoint] = g
		}
	}
}

// withoutEmptiedPlaces removes each zone or machine at which every down endpoint's address was later used by an endpoint
// that shut down normally. Such a place kept working after those failures, and has since been emptied on purpose.
func withoutEmptiedPlaces(snap *registry.Snapshot, causes []*cause) []*cause {
	leftAt := make(map[netip.AddrPort]time.Time)
	for i := range snap.Services {
		for _, e := range snap.Services[i].Departed {
			if e.State == registry.StateLeft && e.Since.After(leftAt[e.Addr]) {
				leftAt[e.Addr] = e.Since
			}
		}
	}
	wasLastAtAddress := func(d downEndpoint) bool { return !leftAt[d.Addr].After(d.Since) }
	return slices.DeleteFunc(causes, func(c *cause) bool {
		return c.kind != finding.KindVersionDown && !slices.ContainsFunc(c.endpoints, wasLastAtAddress)
	})
}

// passesChecks reports whether all endpoints of the cause pass their health checks, so that only requests fail.
func (c *cause) passesChecks() bool {
	failsChecks := func(d downEndpoint) bool { return !failsOnlyRequests(d.Endpoint) }
	return len(c.endpoints) > 0 && !slices.ContainsFunc(c.endpoints, failsChecks)
}

// isPartlyReachable reports whether only some endpoints of a zone or machine pass their health checks. They show that
// it is not down, so the endpoints have failed for different reasons.
func (c *cause) isPartlyReachable() bool {
	somePass := slices.ContainsFunc(c.endpoints, func(d downEndpoint) bool { return failsOnlyRequests(d.Endpoint) })
	return c.kind != finding.KindVersionDown && somePass && !c.passesChecks()
}

// findingID returns the kind, service and name of the finding about c. A zone or machine whose endpoints pass their
// health checks is not down, so it gets the same kind as those endpoints.
func (c *cause) findingID() causeKey {
	if c.kind != finding.KindVersionDown && c.passesChecks() {
		return causeKey{kind: finding.KindFailsRequests, name: string(c.kind) + " " + c.name}
	}
	return c.causeKey
}

// hasHealthyBaseline reports whether endpoints outside the cause are up. They must belong to the affected service,
// unless the cause affects several services, in which case any service will do.
func (c *cause) hasHealthyBaseline(upCounts map[string]int) bool {
	if slices.ContainsFunc(c.services, func(name string) bool { return upCounts[name] > 0 }) {
		return true
	}
	return len(c.services) > 1 && upCounts[""] > 0
}

// keyForService returns the key of the cause that explains all of a service's down endpoints, or "" if no single cause
// does.
func (c *causeIndex) keyForService(name string) string {
	list := c.downByService[name]
	if len(list) == 0 {
		return ""
	}
	first := c.byEndpoint[list[0].Endpoint]
	if slices.ContainsFunc(list, func(d downEndpoint) bool { return c.byEndpoint[d.Endpoint] != first }) {
		return ""
	}
	return first.key()
}

// keyForEndpoint returns the key of the cause that explains why an endpoint is down, or "" if there is none.
func (c *causeIndex) keyForEndpoint(service string, addr netip.AddrPort) string {
	for _, d := range c.downByService[service] {
		if d.Addr == addr {
			return c.byEndpoint[d.Endpoint].key()
		}
	}
	return ""
}

// keyForMachineAt takes the ip:port of a client or an EDS server, and returns the key of the zone or machine outage
// that includes endpoints at the same IP address. It returns "" if there is none.
func (c *causeIndex) keyForMachineAt(address string) string {
	at, err := netip.ParseAddrPort(address)
	if err != nil {
		return ""
	}
	return c.keyForIP(at.Addr())
}

func (c *causeIndex) keyForIP(ip netip.Addr) string {
	for _, candidate := range c.found {
		if candidate.kind == finding.KindVersionDown || candidate.passesChecks() {
			continue
		}
		if slices.ContainsFunc(candidate.endpoints, func(d downEndpoint) bool { return d.Addr.Addr() == ip }) {
			return candidate.key()
		}
	}
	return c.lostMachines[ip].key()
}

// key returns the value for Finding.Because that refers to c, or "" if c is nil.
func (c *cause) key() string {
	if c == nil {
		return ""
	}
	id := c.findingID()
	return findingKey(string(id.kind), id.service, id.name)
}

// subject returns how texts refer to c.
func (c *cause) subject() string {
	subject := string(c.kind) + " " + sanitize.Clean(c.name)
	if c.region != "" {
		subject = "region " + sanitize.Clean(c.region)
	}
	if c.kind == finding.KindVersionDown {
		subject = c.service + ": " + subject
	}
	machine := machineOf("", c.endpoints[0].Endpoint)
	isElsewhere := func(d downEndpoint) bool { return machineOf("", d.Endpoint) != machine }
	if c.kind == finding.KindZoneDown && !slices.ContainsFunc(c.endpoints, isElsewhere) {
		subject += ", on machine " + sanitize.Clean(machine.String())
	}
	return subject
}

// reportSharedCauses adds a finding for each cause. The finding is a problem if it causes another problem, or if it is
// recent and the lost endpoints have not been replaced. Otherwise it is only a note.
func (s *statusBuilder) reportSharedCauses(in Input) {
	causesProblem := make(map[string]bool)
	for _, p := range withoutDismissed(s.Problems, in.Dismissed) {
		// A symptom does not make its cause a problem, because the requests may fail for an unrelated reason.
		isSymptom := p.Kind == string(finding.KindFailing) || p.Kind == string(finding.KindUnanswered)
		causesProblem[p.Because] = causesProblem[p.Because] || !isSymptom
	}
	var notes []client.Finding
	for _, c := range s.causes.found {
		since := latestDownTime(c.endpoints)
		id := c.findingID()
		f := client.Finding{
			Kind:    string(id.kind),
			Service: id.service,
			Name:    id.name,
			Since:   since,
			Command: "rollcall hosts",
		}
		if !slices.ContainsFunc(c.endpoints, func(d downEndpoint) bool { return d.State != registry.StateHealthy }) {
			f.Since = time.Time{} // All endpoints are resting, so since is only when they became healthy.
		}
		if c.kind == finding.KindVersionDown {
			f.Command += " " + shellQuote(c.service)
		}
		f.Symptom = fmt.Sprintf("%s: all %d endpoints have been down for %s",
			c.subject(), len(c.endpoints), roundDuration(in.Now.Sub(since)))
		if c.passesChecks() {
			f.Symptom, f.Advice = describeFailingCause(c, in.FailingPaths), possibleCauses
		}
		if len(c.services) > 1 {
			f.NamesEffects = true
			f.Advice = joinClauses(f.Advice, "affected services: "+strings.Join(sanitize.ShortList(c.services), ", "))
		}
		if c.region != "" && c.isUnreachable() {
			f.Advice = joinClauses(f.Advice, "the region may be cut off from this server")
		}
		if o, ok := newOutage(c.key(), c.subject(), c.endpoints); ok && o.Alive && c.kind != finding.KindVersionDown {
			f.Symptom, f.Advice = o.describe(in.Now.Sub(since), []string{in.GossipAddr}, nil)
		}
		f.Advice = joinClauses(f.Advice, adviseAfterReboot(in, c.endpoints...))
		missing := func(name string) bool { return in.Losses.isStillMissing(name, since) }
		isRecent := in.Now.Sub(since) < lossProblemPeriod
		if causesProblem[c.key()] || (isRecent && slices.ContainsFunc(c.services, missing)) {
			s.Problems = append(s.Problems, f)
		} else {
			notes = append(notes, f)
		}
	}
	s.Notes = append(notes, s.Notes...) // A cause is listed before its effects.
}

// isStillMissing reports whether a service may still have fewer endpoints than it had before downSince. If tracking had
// not started by then, it assumes so.
func (l Losses) isStillMissing(service string, downSince time.Time) bool {
	_, hasLoss := l.ByService[service]
	return hasLoss || downSince.Before(l.TrackedSince) || l.TrackedSince.IsZero()
}
