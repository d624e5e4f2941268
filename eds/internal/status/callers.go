package status

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/eds/internal/finding"
	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
	"github.com/rollcall-fleet/rollcall/eds/internal/reports/outcomes"
)

// checkCallers reports the services that give too many callers errors or no answer, whatever the cause.
func (s *statusBuilder) checkCallers(in Input) {
	s.failingCallers = make(map[string]client.Finding)
	for _, o := range in.Outcomes.Outages {
		svc, known := in.Snapshot.Find(o.Service)
		if !known || isRetired(&svc, in.Dismissed) {
			continue
		}
		if !o.Failing.Since.IsZero() {
			f := s.describeSymptom(finding.KindFailing, &svc, o.Failing, "a 5xx response")
			s.failingCallers[o.Service] = withText(f)
			s.Problems = append(s.Problems, f)
		}
		if !o.Unanswered.Since.IsZero() {
			s.Problems = append(s.Problems, s.describeSymptom(finding.KindUnanswered, &svc, o.Unanswered, "no answer"))
		}
	}
}

// describeSymptom returns the finding for the requests to a service that got the given result.
func (s *statusBuilder) describeSymptom(
	kind finding.Kind,
	svc *registry.Service,
	symptom outcomes.Symptom,
	result string,
) client.Finding {
	f := client.Finding{
		Kind:    string(kind),
		Service: svc.Name,
		Since:   symptom.Since,
		Because: s.causes.keyForService(svc.Name),
		Command: "rollcall hosts " + shellQuote(svc.Name),
		Symptom: fmt.Sprintf("%s: %d of %d requests got %s in the last minute, at %s",
			svc.Name, symptom.Affected, symptom.Requests, result, nameReporters(symptom.Envoys)),
	}
	if symptom.Minutes > 1 {
		f.Symptom = fmt.Sprintf("%s: %d of %d requests got %s in the last %d minutes",
			svc.Name, symptom.Affected, symptom.Requests, result, symptom.Minutes)
	}
	if symptom.Affected == 0 {
		f.Symptom = fmt.Sprintf("%s: requests got %s until an EDS server restarted, which has yet to confirm a recovery",
			svc.Name, result)
	}
	return dismissible(kind, f)
}

// mayBeOneCrawler reports whether a service has so few requests that one crawler could cause all of its errors. It checks the
// load reports too, because they include the clients that report no outcomes.
func mayBeOneCrawler(in Input, service string) bool {
	const busyAttempts = 10 // Within 5 to 10 seconds.
	return in.Outcomes.TooQuiet[service] && in.Traffic[service].Requests.Done < busyAttempts
}

func nameReporters(envoys []string) string {
	if len(envoys) > outcomes.MaxNamedEnvoys {
		return "Envoys " + strings.Join(envoys[:outcomes.MaxNamedEnvoys], ", ") + " and others"
	}
	return nameEnvoys(envoys)
}

// mergeFailing leaves at most one finding.KindFailing for each service in the merged problems. The first that exists wins:
//
//	What callers got, from any server's report    Each server has the whole fleet's figures, so they are not added up.
//	What callers got, from the local server       Its report lacks the finding if the list was long, or it was dismissed.
//	The failed attempts of all servers' clients   Those in the reports cover one server's clients only.
func mergeFailing(problems, failedAttempts []client.Seen, local Report) []client.Seen {
	isCovered := make(map[string]bool)
	var merged []client.Seen
	for _, p := range problems {
		if p.Kind == string(finding.KindFailing) {
			if p.Dismiss.Kind == "" { // Only the findings about callers can be dismissed.
				continue
			}
			isCovered[p.Service] = true
		}
		merged = append(merged, p)
	}
	for _, service := range slices.Sorted(maps.Keys(local.failingCallers)) {
		f := local.failingCallers[service]
		if !isCovered[service] && !local.dismissed.Covers(f.Kind, service, "", f.Since) {
			merged = append(merged, client.Seen{Finding: f, SeenBy: []string{local.Server.ID}})
		}
		isCovered[service] = true
	}
	for _, p := range failedAttempts {
		if !isCovered[p.Service] {
			merged = append(merged, p)
		}
	}
	return merged
}
