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
	"github.com/rollcall-fleet/rollcall/eds/internal/loadstats"
	"github.com/rollcall-fleet/rollcall/eds/internal/override"
	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
	"github.com/rollcall-fleet/rollcall/internal/util/plural"
	"github.com/rollcall-fleet/rollcall/internal/util/sanitize"
)

// checkPins reports pinned services whose endpoints are all down, or that keep down endpoints in service. A pin
// replaces a service's endpoints with a fixed list from an operator, and listed endpoints without a health check are
// never removed automatically. A pin for planned maintenance is a note.
func (s *statusBuilder) checkPins(in Input) {
	notes := 0
	for _, svc := range in.Snapshot.Services {
		if !svc.HasFixedList() || svc.List == nil {
			continue
		}
		listText := describePin(in.Now, svc.List)
		f := client.Finding{Service: svc.Name, Command: "rollcall hosts " + shellQuote(svc.Name)}
		down, up := downEndpoints(svc)
		downButServed := slices.DeleteFunc(slices.Clone(down), func(d downEndpoint) bool {
			return !d.Served || !d.IsDown()
		})
		switch {
		case len(down) > 0 && up == 0:
			f.Since = latestDownTime(down)
			f.Symptom = fmt.Sprintf("%s: every endpoint in %s has been down for %s",
				svc.Name, listText, roundDuration(in.Now.Sub(f.Since)))
		case len(downButServed) > 0:
			f.Since = latestDownTime(downButServed)
			f.Symptom = fmt.Sprintf("%s: %s in service because of %s",
				svc.Name, plural.Phrase(len(downButServed),
					"endpoint is down but stays", "endpoints are down but stay"), listText)
			f.Advice = fmt.Sprintf("down for %s", roundDuration(in.Now.Sub(f.Since)))
		case in.MaxFailureRatio > 0 && attemptsWithoutPage(in, svc).FailsAtLeast(unprobedFailureRatio) &&
			!slices.ContainsFunc(workingEndpoints(svc), isChecked):
			f.Symptom = fmt.Sprintf("%s: requests to the endpoints in %s are failing, and those endpoints have "+
				"no health check", svc.Name, listText)
		case svc.PlannedMaintenanceLeft(in.Now) > 0:
			notes++
			s.addNote(notes, finding.KindPinned, describePlannedMaintenance(in, svc))
			continue
		default:
			continue
		}
		if waiting := countStandby(svc); waiting > 0 {
			f.Advice = joinClauses(f.Advice, plural.Phrase(waiting, "other endpoint is healthy but gets no traffic",
				"other endpoints are healthy but get no traffic"))
			unpinRemedy(svc.Name).offerIn(&f)
		}
		s.addProblem(finding.KindPinned, f)
	}
}

func describePin(now time.Time, list *override.Override) string {
	return fmt.Sprintf("the list that %s pinned %s ago%s",
		cmp.Or(sanitize.Clean(list.Actor), "an operator"), roundDuration(now.Sub(list.Since)), reasonSuffix(list))
}

// unprobedFailureRatio is the share of failed requests at which pinned endpoints without a health check are presumed
// down. Once gossip has forgotten their processes, failed requests are the only evidence left.
const unprobedFailureRatio = 0.9

func isChecked(e *registry.Endpoint) bool { return e.State != registry.StateUnprobed }

// countStandby counts the healthy endpoints that would get traffic if the service were not pinned.
func countStandby(svc *registry.Service) (n int) {
	for i, e := range svc.Endpoints {
		ownsAddr := i == 0 || svc.Endpoints[i-1].Addr != e.Addr
		if !ownsAddr || e.Served || e.State != registry.StateHealthy {
			continue
		}
		if e.Override == nil || e.Override.State == "" {
			n++
		}
	}
	return n
}

// reasonSuffix returns the override's reason in parentheses after a space, or "" if it has no reason.
func reasonSuffix(o *override.Override) string {
	if o.Reason == "" {
		return ""
	}
	return " (" + sanitize.Clean(o.Reason) + ")"
}

// checkDrains reports drains by selector (a zone or a tag, for example) that leave several services with no endpoints,
// and marks each drain as the cause of those services' problems.
func (s *statusBuilder) checkDrains(in Input, subscribers map[string]subscriberCount) {
	emptied := make(map[*override.Override][]string)
	for _, svc := range in.Snapshot.Services {
		if svc.Last == nil || subscribers[svc.Name].total == 0 {
			continue
		}
		if o := svc.Last.Override; o != nil && o.Kind() == override.KindSelection {
			emptied[o] = append(emptied[o], svc.Name)
		}
	}
	for _, o := range slices.SortedFunc(maps.Keys(emptied), func(a, b *override.Override) int {
		return a.Compare(b.Key)
	}) {
		if len(emptied[o]) < 2 {
			continue
		}
		f := client.Finding{
			Name:    o.Selection().String(),
			Since:   o.Since,
			Command: "rollcall overrides",
		}
		undoRemedy(o.Key).offerIn(&f)
		f.Symptom = fmt.Sprintf("the drain of all endpoints with %s%s%s has left %d services without endpoints for %s: %s",
			sanitize.Clean(f.Name), actorSuffix(*o), reasonSuffix(o), len(emptied[o]),
			roundDuration(in.Now.Sub(o.Since)), strings.Join(sanitize.ShortList(emptied[o]), ", "))
		s.addProblem(finding.KindDrained, f)
		for i := range s.Problems {
			if p := &s.Problems[i]; p.Kind == string(finding.KindEmpty) {
				if _, found := slices.BinarySearch(emptied[o], p.Service); found {
					p.Because = findingKey(string(finding.KindDrained), "", f.Name)
				}
			}
		}
	}
}

// checkRamps reports ramps that the EDS servers rolled back or paused automatically. A ramp gradually shifts traffic to
// a new group of endpoints, which is group 0 of the service's traffic split. A rollback becomes a note once the new
// group's endpoints have been stopped, or have been dead for a while.
func (s *statusBuilder) checkRamps(in Input) {
	notes := 0
	for _, r := range in.Ramps {
		group := r.Service + ": " + sanitize.Clean(r.Split.GroupName(0))
		switch {
		case r.Rollback != nil && r.Rollback.Actor == override.SystemActor:
			f := client.Finding{
				Service: r.Service,
				Name:    r.Split.GroupName(0),
				Since:   r.Rollback.Since,
				Command: "rollcall hosts " + shellQuote(r.Service),
			}
			f.Symptom = fmt.Sprintf("%s no longer gets traffic: its ramp was rolled back %s ago because %s",
				group, roundDuration(in.Now.Sub(r.Rollback.Since)), sanitize.Clean(r.Rollback.Reason))
			svc, _ := in.Snapshot.Find(r.Service)
			inNewGroup := func(e *registry.Endpoint) bool { return r.Split.GroupOfEndpoint(&e.Endpoint) == 0 }
			if slices.ContainsFunc(svc.Endpoints, inNewGroup) {
				if isServing(&svc) {
					f.Advice = "stop its endpoints, or try again with rollcall split"
				} else { // They may be the only ones that still run.
					f.Advice = "no other endpoint is in service (see " + finding.Runbook(finding.KindRampStopped) + ")"
				}
				s.addProblem(finding.KindRampStopped, f)
				continue
			}
			// Removing the split repairs nothing, and would give traffic to the bad version if that starts again.
			f.IfIntended = "rollcall split " + shellQuote(r.Service) + " auto"
			hasDied := func(e *registry.Endpoint) bool { return inNewGroup(e) && e.IsDown() }
			if in.Now.Sub(f.Since) < lossProblemPeriod && slices.ContainsFunc(svc.Departed, hasDied) {
				s.addProblem(finding.KindRampStopped, f)
				continue
			}
			notes++
			s.addNote(notes, finding.KindRampStopped, f)
		case r.Position.Waiting.Reason != "":
			s.addWaitingRamp(in.Now, r, &notes)
		case r.Rollback == nil && isPausedAutomatically(r):
			s.addProblem(finding.KindRampStopped, client.Finding{
				Service: r.Service,
				Name:    r.Split.GroupName(0),
				Since:   r.CourseChange.Since,
				Symptom: fmt.Sprintf("%s has been paused at its current share of traffic for %s: %s (see %s)",
					group, roundDuration(in.Now.Sub(r.CourseChange.Since)), sanitize.Clean(r.CourseChange.Reason),
					finding.Runbook(finding.KindRampStopped)),
				Command: "rollcall clients",
			})
		}
	}
}

func isPausedAutomatically(r override.Ramp) bool {
	return r.Course.Paused && r.CourseChange != nil && r.CourseChange.Actor == override.SystemActor
}

// checkLosses reports services that recently lost at least a third of their endpoints at once. A smaller or older loss
// is a note. So is the loss of all endpoints, because checkEmptyServices reports that as a problem if clients depend on
// the service.
func (s *statusBuilder) checkLosses(in Input) {
	notes := 0
	for _, svc := range in.Snapshot.Services {
		l := in.Losses.ByService[svc.Name]
		if l == nil || in.Now.Sub(l.Since) > lossNotePeriod {
			continue
		}
		served, _ := svc.Count()
		age := in.Now.Sub(l.Since)
		f := client.Finding{
			Service: svc.Name,
			Since:   l.Since,
			Command: "rollcall hosts " + shellQuote(svc.Name),
			Because: s.causes.keyForService(svc.Name),
		}
		// The total stops counting the lost endpoints before the note about them expires.
		size := plural.Count(max(l.PreviousSize, in.Losses.Total(svc, in.Now)), "endpoint")
		switch gone := countOutOfService(svc, l.LostAddrs); {
		case gone > 0:
			f.Symptom = fmt.Sprintf("%s: %d of %s went down %s ago, and %s left",
				svc.Name, gone, size, roundDuration(age), plural.Phrase(served, "is", "are"))
			f.Advice = adviseAfterReboot(in, s.causes.downByService[svc.Name]...)
		case svc.Guard != nil, svc.HasFixedList(): // Their own findings report the endpoints that they keep.
			continue
		default:
			f.Symptom = fmt.Sprintf("%s: %d of %s began to fail %s ago without being taken out of service",
				svc.Name, len(l.LostAddrs), size, roundDuration(age))
		}
		if l.IsMajor && served > 0 && age < lossProblemPeriod {
			s.addProblem(finding.KindPartialLoss, f)
		} else {
			notes++
			s.addNote(notes, finding.KindPartialLoss, f)
		}
	}
}

// countOutOfService counts the addresses that get none of a service's traffic.
func countOutOfService(svc *registry.Service, addrs []netip.AddrPort) (n int) {
	for _, addr := range addrs {
		if !slices.ContainsFunc(svc.EndpointsAt(addr), func(e *registry.Endpoint) bool { return e.Served }) {
			n++
		}
	}
	return n
}

// checkErrorRates reports services with a high error rate, according to the load reports of this server's clients.
// It leaves out those that checkCallers has found.
func (s *statusBuilder) checkErrorRates(in Input) {
	for _, f := range findFailingServices(requestsByService(in), in.MaxFailureRatio, s.causes) {
		if _, isCovered := s.failingCallers[f.Service]; !isCovered {
			s.Problems = append(s.Problems, f)
		}
	}
}

// DefaultMaxFailed is the default share of failed requests at which a service is reported as failing.
const DefaultMaxFailed = 0.1

// findFailingServices returns a finding for each service in which at least minFailureRatio of the requests fail. The
// service with the most failures comes first.
func findFailingServices(
	traffic map[string]loadstats.Requests,
	minFailureRatio float64,
	causes causeIndex,
) (found []client.Finding) {
	names := slices.Collect(maps.Keys(traffic))
	names = slices.DeleteFunc(names, func(name string) bool { return !traffic[name].FailsAtLeast(minFailureRatio) })
	slices.SortFunc(names, func(a, b string) int {
		return cmp.Or(cmp.Compare(traffic[b].Failed, traffic[a].Failed), strings.Compare(a, b))
	})
	for _, name := range names {
		n := traffic[name]
		found = append(found, client.Finding{
			Kind:    string(finding.KindFailing),
			Service: name,
			Command: "rollcall hosts " + shellQuote(name),
			Because: causes.keyForService(name),
			Symptom: fmt.Sprintf("%s: %.0f%% of attempts are failing", name, 100*float64(n.Failed)/float64(n.Done)),
		})
	}
	return found
}
