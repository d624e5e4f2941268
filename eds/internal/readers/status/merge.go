package status

import (
	"cmp"
	"hash/crc32"
	"maps"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/eds/internal/dismissal"
	"github.com/rollcall-fleet/rollcall/eds/internal/loadstats"
	"github.com/rollcall-fleet/rollcall/eds/internal/xds/ledger"
)

// Report is one EDS server's view of the fleet. Servers exchange reports, and MergeReports combines them into a
// fleet-wide verdict.
type Report struct {
	client.Status
	GossipAddr string `json:"gossips,omitempty"` // The server's gossip address.
	// Requests completed per second by the server's clients.
	Requests float64 `json:"requests,omitempty"`
	// Its clients' requests in the last 5 to 10 seconds, by service.
	Traffic map[string]loadstats.Requests `json:"traffic,omitempty"`
	// A hash of each client's node ID and IP address, used to deduplicate clients across servers.
	Envoys []uint32 `json:"envoys,omitempty"`
	// Sorted names of the services that its clients subscribe to.
	SubscribedServices []string `json:"asked,omitempty"`
	// Whether any of its clients subscribes to all services.
	HasWildcard bool `json:"asked_all,omitempty"`
	// The machines that the server cannot reach. Nil if there are too many, or if it runs an earlier release.
	Reach *Reachability `json:"reach,omitempty"`
	// The wording for the whole fleet of the findings that mention the server's own clients, by their text.
	FleetTexts map[string]string `json:"fleet_texts,omitempty"`

	// The remaining fields are not sent to peers, so they are set only in the local server's report.
	now              time.Time
	maxFailureRatio  float64  // Copied from Input.MaxFailureRatio.
	served           []string // Services that have an endpoint in service.
	causes           causeIndex
	dismissed        dismissal.Set
	dismissedServers []string // The result of findDismissedServers.
}

// ReportOf returns the report that this server sends to its peers.
func ReportOf(in Input) Report {
	found := findAll(in)
	r := Report{
		Status:           found.Status,
		GossipAddr:       in.GossipAddr,
		Traffic:          requestsByService(in),
		Reach:            found.reachability(in.Snapshot),
		now:              in.Now,
		maxFailureRatio:  in.MaxFailureRatio,
		causes:           found.causes,
		dismissed:        in.Dismissed,
		dismissedServers: findDismissedServers(in),
	}
	r.FleetTexts = make(map[string]string)
	for _, f := range slices.Concat(r.Problems, r.Notes) {
		if text, differs := found.fleetTexts[f.Text]; differs {
			r.FleetTexts[f.Text] = text
		}
	}
	for _, t := range in.Traffic {
		r.Requests += t.Rate
	}
	for _, e := range in.Envoys {
		host, _, _ := net.SplitHostPort(e.Peer)
		r.Envoys = append(r.Envoys, crc32.ChecksumIEEE([]byte(e.Node+"\x00"+host)))
	}
	r.SubscribedServices = slices.Sorted(maps.Keys(countSubscribers(in.Envoys)))
	r.HasWildcard = slices.ContainsFunc(in.Envoys, func(e ledger.Envoy) bool { return e.All })
	for _, svc := range in.Snapshot.Services {
		if served, _ := svc.Count(); served > 0 {
			r.served = append(r.served, svc.Name)
		}
	}
	return r
}

func requestsByService(in Input) map[string]loadstats.Requests {
	all := make(map[string]loadstats.Requests, len(in.Traffic))
	for name, t := range in.Traffic {
		all[name] = t.Requests
	}
	return all
}

// startupGracePeriod is how long a new server may take to discover the fleet before that is a problem, provided that
// another server has already settled.
const startupGracePeriod = 15 * time.Second

// MergeReports combines the reports of all EDS servers into one verdict. reports[0] must be the local server's report,
// and unreachable lists the servers that did not respond.
//
// A report consists of totals and findings, which are either problems or informational notes. A finding that several
// servers report becomes one client.Seen that lists those servers. Error rates are recomputed from the requests of all
// servers. The totals of services and endpoints come from the local server, unless it has not settled (finished
// discovering the fleet) and another has.
func MergeReports(reports []Report, unreachable []client.Server) client.Verdict {
	local, v := reports[0], client.Verdict{Status: reports[0].Status, Unheard: unreachable}
	// A fixed order makes every server give the same verdict.
	reports = slices.SortedFunc(slices.Values(reports), func(a, b Report) int {
		return strings.Compare(a.Server.ID, b.Server.ID)
	})
	// Another server's report may be older than a dismissal that this server already has.
	for i := range reports {
		r := &reports[i]
		r.Problems, r.Notes = withoutDismissed(r.Problems, local.dismissed), withoutDismissed(r.Notes, local.dismissed)
	}
	if i := slices.IndexFunc(reports, func(r Report) bool { return r.Settled }); i >= 0 && !local.Settled {
		v.Services, v.Endpoints, v.Refused, v.Overrides = reports[i].Services,
			reports[i].Endpoints, reports[i].Refused, reports[i].Overrides
	}
	failing := mergeClientStats(&v, reports, local)
	problems, notes := mergeFindings(reports, local.now)
	nameBlockedServers(problems.list, reports, local.now, local.Server.ID)
	nameBlockedServers(notes.list, reports, local.now, local.Server.ID)
	// These cover one server's clients only, so the fleet-wide results replace them.
	problems.list = slices.DeleteFunc(problems.list, func(s client.Seen) bool { return s.Kind == string(KindFailing) })
	problems.list = append(problems.list, failing...)
	for _, s := range unreachable {
		problems.addUnreachable(s, local.Server.ID)
	}
	// Neither the findings just added nor those of earlier releases have a start time to compare with a dismissal.
	problems.list = slices.DeleteFunc(problems.list, func(s client.Seen) bool {
		return s.Kind == string(KindServerUnreachable) && slices.Contains(local.dismissedServers, s.Name)
	})
	for _, name := range findUnrequestedServices(local.served, reports) {
		notes.list = append(notes.list, client.Seen{
			Finding: client.Finding{
				Kind:    string(KindUnrequested),
				Service: name,
				Command: "rollcall clients",
				Text: name +
					": in service, but no Envoy asks for it; add it to an Envoy's --service flag, or use --dynamic",
			},
			SeenBy: []string{local.Server.ID},
		})
	}
	v.Status.Problems, v.Status.Notes = nil, nil
	v.Problems = problemList[client.Seen]{problems.list, findingOf}.sortByCause()
	problemList[client.Seen]{v.Problems, findingOf}.linkNotes(notes.list)
	// Drop notes that another server reports as problems.
	v.Notes = slices.DeleteFunc(notes.list, func(n client.Seen) bool {
		return slices.ContainsFunc(v.Problems, func(p client.Seen) bool {
			return p.Service == n.Service && (n.Kind == string(KindUnused) || (n.Kind == p.Kind && n.Name == p.Name))
		})
	})
	for i := range v.Problems {
		targetCommands(&v.Problems[i], local.Server.ID)
	}
	return v
}

// mergeClientStats fills in v with the client counts, subscriptions and request totals of all servers. It returns a
// finding for each service whose fleet-wide error rate is too high.
func mergeClientStats(v *client.Verdict, reports []Report, local Report) (failing []client.Seen) {
	v.Clients, v.AskedOnly = client.Followers{}, nil
	// Request totals, and the servers that saw failures, by service.
	sum, reporters := make(map[string]loadstats.Requests), make(map[string][]string)
	for _, r := range reports {
		v.Clients.Behind += r.Clients.Behind
		v.Clients.Refusing += r.Clients.Refusing
		v.AskedOnly = append(v.AskedOnly, r.AskedOnly...)
		v.Requests.Each += r.Requests
		for name, n := range r.Traffic {
			if sum[name] = sum[name].Plus(n); n.Failed > 0 {
				reporters[name] = append(reporters[name], r.Server.ID)
			}
		}
	}
	v.Clients.Connected = countClients(reports)
	slices.Sort(v.AskedOnly)
	v.AskedOnly = slices.Compact(v.AskedOnly)
	v.Requests.Failed = failureRatio(sum)
	for _, f := range findFailingServices(sum, local.maxFailureRatio, local.causes) {
		failing = append(failing, client.Seen{Finding: f, SeenBy: reporters[f.Service]})
	}
	return failing
}

// mergeFindings merges the problems and notes of all servers. A server that is still discovering the fleet contributes
// only that fact, unless no server has settled yet.
func mergeFindings(reports []Report, now time.Time) (problems, notes findingSet) {
	gossipAddrs, settled := make(map[string]string, len(reports)), false
	for _, r := range reports {
		gossipAddrs[r.Server.ID], settled = r.GossipAddr, settled || r.Settled
	}
	problems, notes = findingSet{gossipAddrs: gossipAddrs}, findingSet{gossipAddrs: gossipAddrs}
	for _, r := range reports {
		if r.Settled || !settled {
			problems.add(r, r.Problems)
			notes.add(r, r.Notes)
			continue
		}
		for _, f := range r.Problems {
			switch {
			case f.Kind != string(KindUnsettled):
			case now.Sub(f.Since) < startupGracePeriod:
				notes.add(r, []client.Finding{f}) // Clients can use another server in the meantime.
			default:
				problems.add(r, []client.Finding{f})
			}
		}
	}
	return problems, notes
}

// targetCommands adds --at to a problem's suggested commands where necessary. Clients and guards are local to each
// server, so the commands must go to the servers that see the problem.
func targetCommands(p *client.Seen, localID string) {
	switch Kind(p.Kind) {
	case KindClientNACK, KindClientBehind, KindClientDenied:
		if !slices.Contains(p.SeenBy, localID) {
			p.Command += " --at " + p.SeenBy[0]
		}
	case KindGuarded:
		var commands []string
		for _, server := range p.SeenBy {
			command := "rollcall guards release "
			if server != localID {
				command += "--at " + server + " "
			}
			commands = append(commands, command+shellQuote(p.Service))
		}
		if p.Service != "" {
			p.Then = strings.Join(commands, " && ")
		}
	}
}

// countClients counts the clients of all servers. An Envoy without ADS opens one stream per service, possibly to
// different servers, and is counted only once.
func countClients(reports []Report) (n int) {
	// Several clients may share a hash, so each hash counts as often as it occurs at any one server.
	maxPerServer := make(map[uint32]int)
	for _, r := range reports {
		if len(r.Envoys) == 0 { // The server has no clients, or is an older release that sends only a count.
			n += r.Clients.Connected
		}
		here := make(map[uint32]int)
		for _, e := range r.Envoys {
			here[e]++
			maxPerServer[e] = max(maxPerServer[e], here[e])
		}
	}
	for _, each := range maxPerServer {
		n += each
	}
	return n
}

func findingOf(s *client.Seen) *client.Finding { return &s.Finding }

// failureRatio returns the share of all requests that failed, or nil if there were no requests.
func failureRatio(traffic map[string]loadstats.Requests) *float64 {
	var all loadstats.Requests
	for _, n := range traffic {
		all = all.Plus(n)
	}
	if all.Done == 0 {
		return nil
	}
	return new(float64(all.Failed) / float64(all.Done))
}

// findUnrequestedServices returns up to maxListedPerKind served services that no client subscribes to. It returns nil
// if there are no subscriptions at all, or if a server is an older release that does not report its clients'
// subscriptions.
func findUnrequestedServices(served []string, reports []Report) (names []string) {
	asked := make(map[string]bool)
	for _, r := range reports {
		if r.HasWildcard || (r.Clients.Connected > 0 && len(r.SubscribedServices) == 0) {
			return nil
		}
		for _, name := range r.SubscribedServices {
			asked[name] = true
		}
	}
	if len(asked) == 0 {
		return nil
	}
	for _, name := range served {
		if !asked[name] && len(names) < maxListedPerKind {
			names = append(names, name)
		}
	}
	return names
}

// findingSet collects the findings of several servers and merges duplicates.
type findingSet struct {
	list        []client.Seen
	gossipAddrs map[string]string // Gossip addresses by server ID.
}

// perServerKinds are the kinds of problems that concern the reporting server itself. They are not merged, because two
// servers can have the same problem independently.
var perServerKinds = []Kind{
	KindRestored,
	KindUnsettled, KindIsolated, KindDisk, KindChecksSkipped, KindFile, KindCertExpired, KindCertExpiring, KindNotifyFailed,
	KindRevocationsLost,
}

// add merges one server's findings into the set, rewording texts that only make sense from that server's point of view.
func (set *findingSet) add(r Report, found []client.Finding) {
	for _, f := range found {
		switch kind := Kind(f.Kind); {
		case slices.Contains(perServerKinds, kind):
			f.Name = strings.TrimSpace(r.GossipAddr + " " + f.Name)
			f.Text = "EDS server " + r.GossipAddr + ": " + f.Text
		case kind == KindServerDisagrees:
			f.Text = "EDS server " + r.GossipAddr + ": " + f.Text
		case kind == KindServerUnreachable:
			f.Text = unreachableText(f.Name)
		case r.FleetTexts[f.Text] != "":
			f.Text = r.FleetTexts[f.Text]
		case len(r.FleetTexts) == 0:
			f.Text = fleetTextOfEarlierRelease(f)
		}
		if i := slices.IndexFunc(set.list, func(s client.Seen) bool {
			return isSameFinding(s.Finding, f) || set.isMirrorFinding(s, r, f)
		}); i >= 0 {
			known := &set.list[i]
			because := cmp.Or(known.Because, f.Because) // One server may identify the cause before another does.
			if known.SeenBy = append(known.SeenBy, r.Server.ID); (!f.Since.IsZero() && f.Since.Before(known.Since)) ||
				(f.Dismiss.Kind != "" && known.Dismiss.Kind == "") {
				known.Finding = f // Keep the earliest time. The other server may have started later.
			}
			known.Because = because
			continue
		}
		set.list = append(set.list, client.Seen{Finding: f, SeenBy: []string{r.Server.ID}})
	}
}

// isMirrorFinding reports whether s and f describe the same disagreement or clock skew from opposite sides: s is what
// another server says about r, and f is what r says about that server.
func (set *findingSet) isMirrorFinding(s client.Seen, r Report, f client.Finding) bool {
	return (f.Kind == string(KindServerDisagrees) || f.Kind == string(KindClockSkew)) &&
		s.Kind == f.Kind && s.Name == r.GossipAddr && set.gossipAddrs[s.SeenBy[0]] == f.Name
}

// addUnreachable adds a problem for a server that did not send its report, unless the set already has one.
func (set *findingSet) addUnreachable(server client.Server, reporterID string) {
	f := client.Finding{
		Kind:    string(KindServerUnreachable),
		Name:    server.Address,
		Text:    unreachableText(server.Address),
		Command: "rollcall members",
	}
	if !slices.ContainsFunc(set.list, func(s client.Seen) bool { return isSameFinding(s.Finding, f) }) {
		set.list = append(set.list, client.Seen{Finding: f, SeenBy: []string{reporterID}})
	}
}

func unreachableText(address string) string {
	return "EDS server " + address + " does not respond: it is down or cut off from the network"
}

// isSameFinding reports whether two findings are about the same thing.
func isSameFinding(a, b client.Finding) bool {
	if isOverflowSummary(&a) && isOverflowSummary(&b) && a.Because != b.Because {
		return false
	}
	hasSameName := a.Name == b.Name || mentionsInEarlierRelease(a, b.Name) || mentionsInEarlierRelease(b, a.Name)
	return a.Kind == b.Kind && a.Service == b.Service && hasSameName
}
