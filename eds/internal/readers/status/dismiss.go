package status

import (
	"slices"
	"strings"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/eds/internal/dismissal"
)

// dismissible marks f as a finding that an operator can dismiss, and suggests the command unless f already has one.
// f.Since identifies the occurrence, so it must be set, and must not change while the condition lasts.
func dismissible(kind Kind, f client.Finding) client.Finding {
	f.Dismiss = client.Subject{Kind: string(kind), Service: f.Service, Name: f.Name}
	if f.Then == "" {
		f.Then = DismissCommand(f.Dismiss)
	}
	return f
}

// DismissCommand returns the shell command that dismisses the findings of a subject.
func DismissCommand(s client.Subject) string {
	words := []string{"rollcall dismiss", s.Kind}
	if s.Service != "" {
		words = append(words, "--service", quoteWord(s.Service))
	}
	if strings.HasPrefix(s.Name, "-") {
		words = append(words, "--")
	}
	if s.Name != "" {
		words = append(words, quoteWord(s.Name))
	}
	return strings.Join(words, " ")
}

// withoutDismissed returns a copy of findings without those that an operator has dismissed.
func withoutDismissed(findings []client.Finding, set dismissal.Set) []client.Finding {
	return slices.DeleteFunc(slices.Clone(findings), func(f client.Finding) bool {
		return set.Covers(f.Dismiss.Kind, f.Dismiss.Service, f.Dismiss.Name, f.Since)
	})
}

// Dismiss returns the findings in the reports that d would dismiss, each listed once. It also returns d with Through
// extended to cover them all, because the reporting server's clock may be ahead. reports[0] must be the local report.
func Dismiss(reports []Report, d dismissal.Dismissal) (covering dismissal.Dismissal, found []client.Finding) {
	for _, r := range reports {
		for _, f := range withoutDismissed(slices.Concat(r.Problems, r.Notes), reports[0].dismissed) {
			if !d.Matches(f.Dismiss.Kind, f.Dismiss.Service, f.Dismiss.Name) {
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
	return d, found
}
