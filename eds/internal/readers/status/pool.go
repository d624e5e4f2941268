package status

import (
	"cmp"
	"hash/crc32"
	"maps"
	"net"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/eds/internal/loadstats"
	"github.com/rollcall-fleet/rollcall/eds/internal/xds/ledger"
)

// Report is what one EDS server sees, as the others need it for the verdict on the pool.
type Report struct {
	client.Status
	Gossips  string                        `json:"gossips,omitempty"`  // where it does
	Requests float64                       `json:"requests,omitempty"` // of its clients that ended each second
	Traffic  map[string]loadstats.Requests `json:"traffic,omitempty"`  // of its clients within the last 5 to 10 seconds, by service
	Envoys   []uint32                      `json:"envoys,omitempty"`   // its clients, by what tells them apart from those of other servers
	Asked    []string                      `json:"asked,omitempty"`    // services that its clients ask for, sorted
	AskedAll bool                          `json:"asked_all,omitempty"`

	// Of the server that answers alone.
	now       time.Time
	maxFailed float64  // see Input
	served    []string // services with an endpoint in service
	causes    causes
}

// ReportOf returns what this server tells others.
func ReportOf(in Input) Report {
	found := findAll(in)
	r := Report{Status: found.Status, Gossips: in.Gossips, Traffic: traffic(in), now: in.Now, maxFailed: in.MaxFailed, causes: found.causes}
	for _, t := range in.Traffic {
		r.Requests += t.Each
	}
	for _, e := range in.Envoys {
		host, _, _ := net.SplitHostPort(e.Peer)
		r.Envoys = append(r.Envoys, crc32.ChecksumIEEE([]byte(e.Node+"\x00"+host)))
	}
	r.Asked = slices.Sorted(maps.Keys(askersOf(in.Envoys)))
	r.AskedAll = slices.ContainsFunc(in.Envoys, func(e ledger.Envoy) bool { return e.All })
	for _, svc := range in.Snapshot.Services {
		if served, _ := svc.Count(); served > 0 {
			r.served = append(r.served, svc.Name)
		}
	}
	return r
}

func traffic(in Input) map[string]loadstats.Requests {
	all := make(map[string]loadstats.Requests, len(in.Traffic))
	for name, t := range in.Traffic {
		all[name] = t.Requests
	}
	return all
}

// starting is how long a server may take to know the fleet, beside another one that does.
const starting = 15 * time.Second

// Together makes one verdict of what the servers of a pool see, the one that answers first. unheard are those that did not
// answer.
func Together(reports []Report, unheard []client.Server) client.Verdict {
	own, v := reports[0], client.Verdict{Status: reports[0].Status, Unheard: unheard}
	reports = slices.SortedFunc(slices.Values(reports), func(a, b Report) int { return strings.Compare(a.Server.ID, b.Server.ID) }) // each server says the same
	if i := slices.IndexFunc(reports, func(r Report) bool { return r.Settled }); i >= 0 && !own.Settled {
		v.Services, v.Endpoints, v.Refused, v.Overrides = reports[i].Services, reports[i].Endpoints, reports[i].Refused, reports[i].Overrides
	}
	fail := ofClients(&v, reports, own)
	found, notes := findings(reports, own.now)
	found.list = slices.DeleteFunc(found.list, func(s client.Seen) bool { return s.Kind == string(Failing) }) // by clients of one server alone
	found.list = append(found.list, fail...)
	for _, s := range unheard {
		found.unheard(s, own.Server.ID)
	}
	for _, name := range unasked(own.served, reports) {
		notes.list = append(notes.list, client.Seen{Finding: client.Finding{
			Kind:    string(Unasked),
			Service: name,
			Command: "rollcall clients",
			Text:    name + ": in service, but no Envoy asks for it; those with --dynamic have all services, others what --service names",
		}, SeenBy: []string{own.Server.ID}})
	}
	v.Status.Problems, v.Status.Notes = nil, nil
	v.Problems = problems[client.Seen]{found.list, findingOf}.arrange()
	problems[client.Seen]{v.Problems, findingOf}.explain(notes.list)
	v.Notes = slices.DeleteFunc(notes.list, func(n client.Seen) bool { // a problem for another server
		return slices.ContainsFunc(v.Problems, func(p client.Seen) bool {
			return p.Service == n.Service && (n.Kind == string(Unused) || n.Kind == p.Kind && n.Name == p.Name)
		})
	})
	for i := range v.Problems {
		direct(&v.Problems[i], own.Server.ID)
	}
	return v
}

// ofClients puts into v what the clients of all servers are, ask for and report, and returns the services that fail many of
// their requests.
func ofClients(v *client.Verdict, reports []Report, own Report) (fail []client.Seen) {
	v.Clients, v.AskedOnly = client.Followers{}, nil
	sum, by := make(map[string]loadstats.Requests), make(map[string][]string) // by service: requests, and who reports some that failed
	for _, r := range reports {
		v.Clients.Behind += r.Clients.Behind
		v.Clients.Refusing += r.Clients.Refusing
		v.AskedOnly = append(v.AskedOnly, r.AskedOnly...)
		v.Requests.Each += r.Requests
		for name, n := range r.Traffic {
			if sum[name] = sum[name].Plus(n); n.Failed > 0 {
				by[name] = append(by[name], r.Server.ID)
			}
		}
	}
	v.Clients.Connected = connected(reports)
	slices.Sort(v.AskedOnly)
	v.AskedOnly = slices.Compact(v.AskedOnly)
	v.Requests.Failed = shareOf(sum)
	for _, f := range failing(sum, own.maxFailed, own.causes) {
		fail = append(fail, client.Seen{Finding: f, SeenBy: by[f.Service]})
	}
	return fail
}

// findings puts together what the servers have found. One that does not know the fleet yet says that alone, unless none does.
func findings(reports []Report, now time.Time) (found, notes pile) {
	gossips, settled := make(map[string]string, len(reports)), false
	for _, r := range reports {
		gossips[r.Server.ID], settled = r.Gossips, settled || r.Settled
	}
	found, notes = pile{gossips: gossips}, pile{gossips: gossips}
	for _, r := range reports {
		if r.Settled || !settled {
			found.add(r, r.Problems)
			notes.add(r, r.Notes)
			continue
		}
		for _, f := range r.Problems {
			switch {
			case f.Kind != string(Unsettled):
			case now.Sub(f.Since) < starting:
				notes.add(r, []client.Finding{f}) // clients have another server until then
			default:
				found.add(r, []client.Finding{f})
			}
		}
	}
	return found, notes
}

// direct has the commands about what servers know for themselves ask those that see it.
func direct(p *client.Seen, asked string) {
	switch Kind(p.Kind) {
	case Refusing, Behind, Denied:
		if !slices.Contains(p.SeenBy, asked) {
			p.Command += " --at " + p.SeenBy[0]
		}
	case Guarded:
		var each []string
		for _, server := range p.SeenBy {
			command := "rollcall guards release "
			if server != asked {
				command += "--at " + server + " "
			}
			each = append(each, command+quoted(p.Service))
		}
		if p.Service != "" {
			p.Then = strings.Join(each, " && ")
		}
	}
}

// connected counts the clients of all servers. Without ADS an Envoy has a stream for each service, and these may be at several
// servers: it counts once.
func connected(reports []Report) (n int) {
	most := make(map[uint32]int)
	for _, r := range reports {
		if len(r.Envoys) == 0 { // or it is of an earlier release
			n += r.Clients.Connected
		}
		here := make(map[uint32]int)
		for _, e := range r.Envoys {
			here[e]++
			most[e] = max(most[e], here[e])
		}
	}
	for _, each := range most {
		n += each
	}
	return n
}

func findingOf(s *client.Seen) *client.Finding { return &s.Finding }

// shareOf returns the share of all requests that failed; nil without any.
func shareOf(traffic map[string]loadstats.Requests) *float64 {
	var all loadstats.Requests
	for _, n := range traffic {
		all = all.Plus(n)
	}
	if all.Done == 0 {
		return nil
	}
	return new(float64(all.Failed) / float64(all.Done))
}

// unasked returns services that are in service and that no client asks for, while clients ask for others. An EDS server of an
// earlier release does not say what its clients ask for.
func unasked(served []string, reports []Report) (names []string) {
	asked := make(map[string]bool)
	for _, r := range reports {
		if r.AskedAll || r.Clients.Connected > 0 && len(r.Asked) == 0 {
			return nil
		}
		for _, name := range r.Asked {
			asked[name] = true
		}
	}
	if len(asked) == 0 {
		return nil
	}
	for _, name := range served {
		if !asked[name] && len(names) < maxNamed {
			names = append(names, name)
		}
	}
	return names
}

// pile has the findings of several servers, each once.
type pile struct {
	list    []client.Seen
	gossips map[string]string // where servers do, by id
}

// asking is how the text of an Empty ends.
var asking = regexp.MustCompile(`; \d+ Envoys? asks? for it$`)

// own are the kinds of problems that a server has itself: another one may have the same.
var own = []Kind{Unsettled, Isolated, Disk, File, Expired, Expiring, Unsent}

// add adds what a server has found.
func (p *pile) add(r Report, found []client.Finding) {
	for _, f := range found {
		switch kind := Kind(f.Kind); {
		case slices.Contains(own, kind):
			f.Name = strings.TrimSpace(r.Gossips + " " + f.Name)
			f.Text = "EDS server " + r.Gossips + ": " + f.Text
		case kind == Disagrees:
			f.Text = "EDS server " + r.Gossips + ": " + f.Text
		case kind == Silent:
			f.Text = silent(f.Name)
		case kind == Empty: // those of several servers
			f.Text = asking.ReplaceAllString(f.Text, "; Envoys ask for it")
		case kind == Unused:
			f.Text = strings.Replace(f.Text, " of this server", "", 1)
		}
		if i := slices.IndexFunc(p.list, func(s client.Seen) bool { return alike(s.Finding, f) || p.mutual(s, r, f) }); i >= 0 {
			known := &p.list[i]
			because := cmp.Or(known.Because, f.Because) // one server may know the cause before the other
			if known.SeenBy = append(known.SeenBy, r.Server.ID); !f.Since.IsZero() && f.Since.Before(known.Since) {
				known.Finding = f // the other one has started later
			}
			known.Because = because
			continue
		}
		p.list = append(p.list, client.Seen{Finding: f, SeenBy: []string{r.Server.ID}})
	}
}

// mutual reports whether s is what another server says of r, and f what r says of that one: they differ from each other.
func (p *pile) mutual(s client.Seen, r Report, f client.Finding) bool {
	return (f.Kind == string(Disagrees) || f.Kind == string(Clock)) && s.Kind == f.Kind && s.Name == r.Gossips && p.gossips[s.SeenBy[0]] == f.Name
}

// unheard adds a server that did not answer, unless it is known to be silent.
func (p *pile) unheard(server client.Server, by string) {
	f := client.Finding{
		Kind:    string(Silent),
		Name:    server.Address,
		Text:    silent(server.Address),
		Command: "rollcall members",
	}
	if !slices.ContainsFunc(p.list, func(s client.Seen) bool { return alike(s.Finding, f) }) {
		p.list = append(p.list, client.Seen{Finding: f, SeenBy: []string{by}})
	}
}

func silent(address string) string {
	return "EDS server " + address + " does not answer: it is down or cut off"
}

// alike reports whether two findings are about the same. Those of earlier releases have no name: their text has it.
func alike(a, b client.Finding) bool {
	if isRest(&a) && isRest(&b) && a.Because != b.Because {
		return false
	}
	return a.Kind == b.Kind && a.Service == b.Service &&
		(a.Name == b.Name || a.Name == "" && strings.Contains(a.Text, b.Name) || b.Name == "" && strings.Contains(b.Text, a.Name))
}
