package status

import (
	"slices"
	"strconv"
	"time"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/eds/internal/dismissal"
	"github.com/rollcall-fleet/rollcall/eds/internal/finding"
	"github.com/rollcall-fleet/rollcall/internal/util/cmpx"
)

// dismissible marks f as a finding that an operator can dismiss, and offers the command.
// f.Since identifies the occurrence, so it must be set, and must not change while the condition lasts.
func dismissible(kind finding.Kind, f client.Finding) client.Finding {
	f.Dismiss = client.Subject{Kind: string(kind), Service: f.Service, Name: f.Name}
	if finding.Lookup(string(kind)).EndsByDismissal {
		f.Then, f.ThenDismisses = finding.DismissCommand(f.Dismiss), true
	} else {
		f.IfIntended = finding.DismissCommand(f.Dismiss) // In Then, it would look like the remedy for what it hides.
	}
	if finding.Lookup(string(kind)).DismissalCanLast {
		f.Caveat = "if this is normal for the service, add --lasting, which also hides every later occurrence"
	}
	return f
}

// withoutDismissed returns a copy of findings without those that an operator has dismissed.
func withoutDismissed(findings []client.Finding, set dismissal.Set) []client.Finding {
	return slices.DeleteFunc(slices.Clone(findings), func(f client.Finding) bool {
		return set.Covers(f.Dismiss.Kind, f.Dismiss.Service, f.Dismiss.Name, f.Since)
	})
}

// occurrenceTag returns the ETag of the occurrence of a finding that began at the given time.
func occurrenceTag(since time.Time) string { return strconv.FormatInt(since.UnixMilli(), 36) }

// OccurrenceTags returns the ETags of the findings that d would dismiss. A finding has one for each server that reports it,
// because the servers notice a problem at different times.
func OccurrenceTags(reports []Report, d dismissal.Dismissal) (tags []string) {
	for _, f := range findDismissable(reports, d) {
		tags = append(tags, occurrenceTag(f.Since))
	}
	return tags
}

// findDismissable returns each server's version of the findings that d would dismiss.
func findDismissable(reports []Report, d dismissal.Dismissal) (found []client.Finding) {
	for _, r := range reports {
		for _, f := range withoutDismissed(slices.Concat(r.Problems, r.Omitted, r.Notes), reports[0].dismissed) {
			if d.Matches(f.Dismiss.Kind, f.Dismiss.Service, f.Dismiss.Name) || retiresSite(d, f, reports[0].served) {
				found = append(found, f)
			}
		}
	}
	return found
}

// Dismiss returns the findings in the reports that d would dismiss, each listed once. It also returns the
// dismissals to store. Normally that is d with Through extended to cover them all, because the reporting server's clock
// may be ahead. reports[0] must be the local report.
func Dismiss(reports []Report, d dismissal.Dismissal) (covering []dismissal.Dismissal, found []client.Finding) {
	for _, f := range findDismissable(reports, d) {
		d.Through = cmpx.Later(f.Since, d.Through)
		if !slices.ContainsFunc(found, func(known client.Finding) bool { return known.Dismiss == f.Dismiss }) {
			found = append(found, f)
		}
	}
	if !d.IsLasting() {
		return []dismissal.Dismissal{d}, found
	}
	// Each subject gets its own dismissal, because one without a service or name would hide the whole kind for ever.
	for _, f := range found {
		d.Service, d.Name = f.Dismiss.Service, f.Dismiss.Name
		covering = append(covering, d)
	}
	return covering, found
}
