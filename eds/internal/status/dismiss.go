package status

import (
	"slices"
	"time"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/eds/internal/dismissal"
	"github.com/rollcall-fleet/rollcall/eds/internal/finding"
)

// dismissible marks f as a finding that an operator can dismiss, and offers the command.
// f.Since identifies the occurrence, so it must be set, and must not change while the condition lasts.
func dismissible(kind finding.Kind, f client.Finding) client.Finding {
	f.Dismiss = client.Subject{Kind: string(kind), Service: f.Service, Name: f.Name}
	if finding.Lookup(string(kind)).EndsByDismissal {
		f.Then = finding.DismissCommand(f.Dismiss)
	} else {
		f.IfIntended = finding.DismissCommand(f.Dismiss) // In Then, it would look like the remedy for what it hides.
	}
	return f
}

// withoutDismissed returns a copy of findings without those that an operator has dismissed.
func withoutDismissed(findings []client.Finding, set dismissal.Set) []client.Finding {
	return slices.DeleteFunc(slices.Clone(findings), func(f client.Finding) bool {
		return set.Covers(f.Dismiss.Kind, f.Dismiss.Service, f.Dismiss.Name, f.Since)
	})
}

// Dismiss returns the findings in the reports that d would dismiss, each listed once. It also returns the
// dismissals to store. Normally that is d with Through extended to cover them all, because the reporting server's clock
// may be ahead. reports[0] must be the local report.
func Dismiss(reports []Report, d dismissal.Dismissal) (covering []dismissal.Dismissal, found []client.Finding) {
	for _, r := range reports {
		for _, f := range withoutDismissed(slices.Concat(r.Problems, r.Omitted, r.Notes), reports[0].dismissed) {
			if !d.Matches(f.Dismiss.Kind, f.Dismiss.Service, f.Dismiss.Name) && !retiresSite(d, f, reports[0].served) {
				continue
			}
			if f.Since.After(d.Through) {
				d.Through = f.Since
			}
			if !slices.ContainsFunc(found, func(known client.Finding) bool { return known.Dismiss == f.Dismiss }) {
				found = append(found, f)
			}
		}
	}
	if !finding.Lookup(d.Kind).DismissedForGood {
		return []dismissal.Dismissal{d}, found
	}
	// Each subject gets its own dismissal, because one without a service or name would hide the whole kind for ever.
	d.Through = time.Date(9999, time.January, 1, 0, 0, 0, 0, time.UTC)
	for _, f := range found {
		d.Service, d.Name = f.Dismiss.Service, f.Dismiss.Name
		covering = append(covering, d)
	}
	return covering, found
}
