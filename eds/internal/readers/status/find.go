package status

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/eds/internal/override"
	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
	"github.com/rollcall-fleet/rollcall/eds/internal/xds/ledger"
	"github.com/rollcall-fleet/rollcall/internal/util/sanitize"
)

const (
	behindAfter = 2 * time.Second        // A healthy client acknowledges an update within milliseconds.
	offsetMost  = 500 * time.Millisecond // Largest tolerated difference between two servers' clocks.
	soon        = time.Hour              // An override gets a note this long before it expires.
	joining     = 5 * time.Second        // Time allowed for verifying a new member's identity.
	maxAsked    = 1000                   // Maximum number of names in Status.AskedOnly.
	maxNamed    = 5                      // Further findings of the same kind are only counted.
)

// Evaluate returns this server's status at in.Now. The caller fills in Status.You.
func Of(in Input) client.Status { return findAll(in).Status }

// findAll runs every check, then orders the problems by root cause and links each note to the problem behind it.
func findAll(in Input) finder {
	s := finder{causes: causesOf(in.Snapshot)}
	s.Server, s.Version = in.Server, in.Version
	s.Settled, s.Isolated = in.Snapshot.Settled, in.Snapshot.Isolated
	s.itself(in)
	asked := askersOf(in.Envoys)
	refusals := in.Snapshot.Refusals()
	s.services(in, asked)
	s.guards(in)
	s.pins(in)
	s.drains(in, asked)
	s.ramps(in)
	s.parts(in)
	s.requests(in)
	s.failing(in)
	s.splits(in.Snapshot)
	s.refused(in.Now, refusals)
	s.conflicts(in.Snapshot)
	s.taken(in.DNS.Taken)
	s.lost(in)
	s.askedOnly(in.Snapshot, asked, refusals)
	s.clients(in)
	s.denied(in.Envoys)
	s.edges(in.Edges)
	s.servers(in.Snapshot, in.Servers)
	s.certificates(in, Expiring)
	s.succession(in.CA)
	s.revoking(in.Revoking)
	s.late(in.Snapshot)
	s.unready(in.Now, in.Unready)
	s.zones(in)
	s.leftOut(in.DNS)
	s.overrides(in)
	s.common(in)
	all := problems[client.Finding]{s.Problems, func(f *client.Finding) *client.Finding { return f }}
	if all.list = all.arrange(); !in.Every {
		all.list = few(all.list)
		all.list = all.arrange()
	}
	s.Problems = all.list
	all.explain(s.Notes)
	return s
}

// checkSelf reports problems with this EDS server itself.
func (s *finder) itself(in Input) {
	if !s.Settled {
		s.problem(Unsettled, client.Finding{
			Since: in.Started,
			Text:  "this server has just started and does not know the whole fleet yet: Envoys keep what they have",
		})
	}
	if s.Isolated {
		s.problem(Isolated, client.Finding{Text: "no endpoint answers this server: it may be cut off; it keeps all endpoints in service"})
	}
	if in.Unwritten {
		s.problem(Disk, client.Finding{
			Text: "the last write to this server's disk failed: it may refuse changes, and forget at a restart; check the disk of --data-dir and the log",
		})
	}
	s.files(in.Files)
	s.certificates(in, Expired)
	if in.Unsent != "" {
		s.problem(Unsent, client.Finding{Text: "notifications cannot be sent: " + sanitize.Clean(in.Unsent)})
	}
}

func (s *finder) problem(kind Kind, f client.Finding) {
	f.Kind = string(kind)
	s.Problems = append(s.Problems, f)
}

// addNote adds the nth note of a kind, counting from 1. Notes beyond maxListedPerKind are dropped, because the totals
// in the status cover them.
func (s *finder) note(n int, kind Kind, f client.Finding) {
	if f.Kind = string(kind); n <= maxNamed {
		s.Notes = append(s.Notes, f)
	}
}

// checkEmptyServices counts services and endpoints, and reports services with no endpoint in service. Such a service is
// a problem if a client depends on it, and a note otherwise.
func (s *finder) services(in Input, asked map[string]askers) {
	missed, unused := 0, 0
	for _, svc := range in.Snapshot.Services {
		served, known := svc.Count()
		s.Services.Known++
		s.Endpoints.Served += served
		s.Endpoints.Known += known
		if served > 0 {
			continue
		}
		said, command := empty(in.Now, svc, known), "rollcall hosts "+quoted(svc.Name)
		switch n := asked[svc.Name]; {
		case n.all == 0:
			unused++
			s.note(unused, Unused, client.Finding{
				Service: svc.Name,
				Text:    said + "; no Envoy of this server asks for it",
				Command: command,
				Since:   svc.OutSince,
			})
		case n.named == 0 && svc.IsRetired() && !routed(in.Overrides, svc.Name):
			unused++
			s.note(unused, Unused, client.Finding{
				Service: svc.Name,
				Text:    said + "; no Envoy of this server asks for it by name",
				Command: command,
				Since:   svc.OutSince,
			})
		default:
			missed++
			s.problem(Empty, client.Finding{
				Service: svc.Name,
				Text:    fmt.Sprintf("%s; %s it", said, verb(n.all, "Envoy asks for", "Envoys ask for")),
				Command: command,
				Since:   svc.OutSince,
				Because: s.causes.ofService(svc.Name),
			})
		}
	}
	s.Services.Empty = missed + unused
}

// checkGuards reports services whose guard is active. The guard keeps unresponsive endpoints in service when so many
// fail at once that a network fault is the likelier explanation.
func (s *finder) guards(in Input) {
	for _, svc := range in.Snapshot.Services {
		if svc.Guard == nil {
			continue
		}
		s.Services.Guarded++
		_, known := svc.Count()
		s.problem(Guarded, client.Finding{
			Service: svc.Name,
			Since:   svc.Guard.Since,
			Because: s.causes.ofService(svc.Name),
			Text:    fmt.Sprintf("%s: %d of %s kept in service although they do not answer, for %s", svc.Name, svc.Guard.Held, count(known, "endpoint"), round(in.Now.Sub(svc.Guard.Since))),
			Command: "rollcall hosts " + quoted(svc.Name),
			Then:    "rollcall guards release " + quoted(svc.Name),
		})
	}
}

// isRouteTarget reports whether a route set by an operator sends traffic to the service.
func routed(overrides []override.Override, service string) bool {
	return slices.ContainsFunc(overrides, func(o override.Override) bool {
		return slices.ContainsFunc(o.To, func(t override.Target) bool { return t.Service == service })
	})
}

// describeEmptyService describes a service that has no endpoint in service, including what happened to its last
// endpoint.
func empty(now time.Time, svc registry.Service, known int) string {
	said := svc.Name + ": no endpoint in service"
	if known > 0 {
		said = fmt.Sprintf("%s: 0 of %s in service", svc.Name, count(known, "endpoint"))
	}
	if svc.Last == nil {
		return said
	}
	since := round(now.Sub(svc.OutSince))
	switch svc.Last.State {
	case registry.StateLeft:
		return said + fmt.Sprintf(", the last, %s, left %s ago", svc.Last.Addr, since)
	case registry.StateHealthy, registry.StateUnprobed:
		// The endpoint works, so an operator must have taken it out.
		return said + fmt.Sprintf(", last %s, out of service for %s: %s", svc.Last.Addr, since, svc.Cause(svc.Last))
	}
	return said + fmt.Sprintf(", last %s, down for %s: %s", svc.Last.Addr, since, svc.Cause(svc.Last))
}

// checkSplits reports traffic splits in which a group does not get the share that an operator configured.
func (s *finder) splits(snap *registry.Snapshot) {
	for _, svc := range snap.Services {
		if said := svc.Split.Problem(); said != "" {
			s.problem(Split, client.Finding{Service: svc.Name, Text: svc.Name + ": " + said, Command: "rollcall services"})
		}
	}
}

// checkRejectedMembers reports, for each service, the members whose registration was rejected.
func (s *finder) refused(now time.Time, refusals map[string]registry.Refusal) {
	for _, name := range slices.Sorted(maps.Keys(refusals)) {
		r := refusals[name]
		if s.Refused += r.Members; now.Sub(r.Since) < joining {
			continue
		}
		s.problem(Refused, client.Finding{
			Service: name,
			Text:    fmt.Sprintf("%s: %s refused: %s", name, count(r.Members, "member"), sanitize.Clean(r.Reason)),
			Command: "rollcall members",
		})
	}
}

// checkRouteConflicts reports routes that a service claims but was not granted.
func (s *finder) conflicts(snap *registry.Snapshot) {
	if snap.Routes == nil {
		return
	}
	for _, c := range snap.Routes.Conflicts {
		s.problem(Conflict, client.Finding{
			Service: c.Service,
			Name:    c.Route.String(),
			Text:    fmt.Sprintf("%s does not get the route %s: %s", c.Service, c.Route, sanitize.Clean(c.Reason)),
			Command: "rollcall routes",
		})
	}
}

// listUnknownServices fills in AskedOnly with the services that clients subscribe to but that have no members, not even
// rejected ones.
func (s *finder) askedOnly(snap *registry.Snapshot, asked map[string]askers, refusals map[string]registry.Refusal) {
	for name := range asked {
		name = sanitize.Shorten(name, ledger.MaxNode)
		_, known := snap.Find(name)
		if _, refused := refusals[name]; !known && !refused && name != "*" {
			s.AskedOnly = append(s.AskedOnly, name)
		}
	}
	slices.Sort(s.AskedOnly)
	s.AskedOnly = s.AskedOnly[:min(len(s.AskedOnly), maxAsked)]
}
