package status

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/eds/internal/loadstats"
	"github.com/rollcall-fleet/rollcall/eds/internal/override"
	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
	"github.com/rollcall-fleet/rollcall/internal/util/sanitize"
)

// checkPins reports pinned services whose endpoints are all down, or that keep down endpoints in service. A pin
// replaces a service's endpoints with a fixed list from an operator, and listed endpoints without a health check are
// never removed automatically.
func (s *finder) pins(in Input) {
	for i := range in.Snapshot.Services {
		svc := &in.Snapshot.Services[i]
		if svc.Mode != override.Pin || svc.List == nil {
			continue
		}
		list := fmt.Sprintf("the list that %s pinned %s ago%s", cmp.Or(sanitize.Clean(svc.List.Actor), "an operator"), round(in.Now.Sub(svc.List.Since)), reasonOf(svc.List))
		f := client.Finding{Service: svc.Name, Command: "rollcall hosts " + quoted(svc.Name)}
		gone, up := downs(svc)
		kept := slices.DeleteFunc(slices.Clone(gone), func(d down) bool { return !d.Served || !d.IsDown() })
		switch {
		case len(gone) > 0 && up == 0:
			f.Since = lastOf(gone)
			f.Text = fmt.Sprintf("%s: no endpoint of %s answers, for %s", svc.Name, list, round(in.Now.Sub(f.Since)))
		case len(kept) > 0:
			f.Since = lastOf(kept)
			f.Text = fmt.Sprintf("%s: %s in service by %s, for %s", svc.Name, verb(len(kept), "endpoint that is down stays", "endpoints that are down stay"), list, round(in.Now.Sub(f.Since)))
		case in.MaxFailed > 0 && in.Traffic[svc.Name].Requests.Fail(nearlyAll) && !slices.ContainsFunc(working(svc), isChecked):
			f.Text = fmt.Sprintf("%s: requests to the endpoints of %s fail, and nothing checks them", svc.Name, list)
		default:
			continue
		}
		if waiting := standby(svc); waiting > 0 {
			f.Text += fmt.Sprintf("; %s", verb(waiting, "other endpoint is healthy and gets no requests", "other endpoints are healthy and get no requests"))
			f.Then = "rollcall unpin " + quoted(svc.Name)
		}
		s.problem(Pinned, f)
	}
}

// unprobedFailureRatio is the share of failed requests at which pinned endpoints without a health check are presumed
// down. Once gossip has forgotten their processes, failed requests are the only evidence left.
const nearlyAll = 0.9

func isChecked(e *registry.Endpoint) bool { return e.State != registry.StateUnprobed }

// countStandby counts the healthy endpoints that would get traffic if the service were not pinned.
func standby(svc *registry.Service) (n int) {
	for i, e := range svc.Endpoints {
		first := i == 0 || svc.Endpoints[i-1].Addr != e.Addr
		if first && !e.Served && e.State == registry.StateHealthy && (e.Override == nil || e.Override.State == "") {
			n++
		}
	}
	return n
}

// reasonSuffix returns the override's reason in parentheses after a space, or "" if it has no reason.
func reasonOf(o *override.Override) string {
	if o.Reason == "" {
		return ""
	}
	return " (" + sanitize.Clean(o.Reason) + ")"
}

// checkDrains reports drains by selector (a zone or a tag, for example) that leave several services with no endpoints,
// and marks each drain as the cause of those services' problems.
func (s *finder) drains(in Input, asked map[string]askers) {
	left := make(map[*override.Override][]string)
	for _, svc := range in.Snapshot.Services {
		if svc.Last == nil || asked[svc.Name].all == 0 {
			continue
		}
		if o := svc.Last.Override; o != nil && o.Kind() == override.OfSelection {
			left[o] = append(left[o], svc.Name)
		}
	}
	for _, o := range slices.SortedFunc(maps.Keys(left), func(a, b *override.Override) int { return a.Compare(b.Key) }) {
		if len(left[o]) < 2 {
			continue
		}
		f := client.Finding{
			Name:    o.Selection().String(),
			Since:   o.Since,
			Command: "rollcall overrides",
			Then:    "rollcall undo " + o.Key.ID(),
		}
		f.Text = fmt.Sprintf("the drain of all endpoints with %s%s%s leaves %d services without any, for %s: %s",
			sanitize.Clean(f.Name), by(*o), reasonOf(o), len(left[o]), round(in.Now.Sub(o.Since)), strings.Join(sanitize.Few(left[o]), ", "))
		s.problem(Drained, f)
		for i := range s.Problems {
			if p := &s.Problems[i]; p.Kind == string(Empty) {
				if _, found := slices.BinarySearch(left[o], p.Service); found {
					p.Because = key(string(Drained), "", f.Name)
				}
			}
		}
	}
}

// checkRamps reports ramps (gradual traffic shifts) that the EDS servers rolled back or paused automatically. A
// rollback becomes a note once the new group's endpoints have been stopped, or have been dead for a while.
func (s *finder) ramps(in Input) {
	over := 0
	for _, r := range in.Ramps {
		group := r.Service + ": " + sanitize.Clean(r.Split.Name(0))
		switch {
		case r.Back != nil && r.Back.Actor == override.Itself:
			f := client.Finding{
				Service: r.Service,
				Name:    r.Split.Name(0),
				Since:   r.Back.Since,
				Command: "rollcall hosts " + quoted(r.Service),
			}
			f.Text = fmt.Sprintf("%s gets no requests any more: its ramp was taken back %s ago, since %s", group, round(in.Now.Sub(r.Back.Since)), sanitize.Clean(r.Back.Reason))
			svc, _ := in.Snapshot.Find(r.Service)
			first := func(e *registry.Endpoint) bool { return r.Split.Of(r.Split.Value(&e.Endpoint)) == 0 }
			if slices.ContainsFunc(svc.Endpoints, first) {
				f.Text += "; stop its endpoints, or try again with rollcall split"
				s.problem(TakenBack, f)
				continue
			}
			f.Then = "rollcall split " + quoted(r.Service) + " auto"
			if in.Now.Sub(f.Since) < fresh && slices.ContainsFunc(svc.Departed, func(e *registry.Endpoint) bool { return first(e) && e.IsDown() }) {
				s.problem(TakenBack, f)
				continue
			}
			over++
			s.note(over, TakenBack, f)
		case r.Back == nil && r.Course.Paused && r.Changed != nil && r.Changed.Actor == override.Itself:
			s.problem(TakenBack, client.Finding{
				Service: r.Service,
				Name:    r.Split.Name(0),
				Since:   r.Changed.Since,
				Text:    fmt.Sprintf("%s stays at its share for %s: %s", group, round(in.Now.Sub(r.Changed.Since)), sanitize.Clean(r.Changed.Reason)),
				Command: "rollcall clients",
				Then:    "rollcall ramp go " + quoted(r.Service),
			})
		}
	}
}

// checkLosses reports services that recently lost at least a third of their endpoints at once. A smaller or older loss
// is a note. So is the loss of all endpoints, because checkEmptyServices reports that as a problem if clients depend on
// the service.
func (s *finder) parts(in Input) {
	notes := 0
	for _, svc := range in.Snapshot.Services {
		l := in.Losses.Of[svc.Name]
		if l == nil || in.Now.Sub(l.Since) > noted {
			continue
		}
		served, _ := svc.Count()
		age := in.Now.Sub(l.Since)
		f := client.Finding{
			Service: svc.Name,
			Since:   l.Since,
			Command: "rollcall hosts " + quoted(svc.Name),
			Because: s.causes.ofService(svc.Name),
		}
		f.Text = fmt.Sprintf("%s: %d of %s went down %s ago, and %s left", svc.Name, len(l.Gone), count(l.Before, "endpoint"), round(age), verb(len(working(&svc)), "is", "are"))
		if l.Part && served > 0 && age < fresh {
			s.problem(Part, f)
		} else {
			notes++
			s.note(notes, Part, f)
		}
	}
}

// checkErrorRates reports services with a high error rate, according to the load reports of this server's clients.
func (s *finder) requests(in Input) {
	s.Problems = append(s.Problems, failing(traffic(in), in.MaxFailed, s.causes)...)
}

// DefaultMaxFailed is the default share of failed requests at which a service is reported as failing.
const DefaultMaxFailed = 0.1

// findFailingServices returns a finding for each service in which at least the given share of requests fails. The
// service with the most failures comes first.
func failing(traffic map[string]loadstats.Requests, share float64, causes causes) (found []client.Finding) {
	names := slices.Collect(maps.Keys(traffic))
	names = slices.DeleteFunc(names, func(name string) bool { return !traffic[name].Fail(share) })
	slices.SortFunc(names, func(a, b string) int {
		return cmp.Or(cmp.Compare(traffic[b].Failed, traffic[a].Failed), strings.Compare(a, b))
	})
	for _, name := range names {
		n := traffic[name]
		found = append(found, client.Finding{
			Kind:    string(Failing),
			Service: name,
			Command: "rollcall hosts " + quoted(name),
			Because: causes.ofService(name),
			Text:    fmt.Sprintf("%s: %.0f %% of the requests fail", name, 100*float64(n.Failed)/float64(n.Done)),
		})
	}
	return found
}
