package status

import (
	"fmt"
	"slices"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/eds/internal/finding"
	"github.com/rollcall-fleet/rollcall/internal/util/cmpx"
	"github.com/rollcall-fleet/rollcall/internal/util/spelling"
)

// maxNameComparisons limits the search for misspelled names, because a client can subscribe to any number of them.
const maxNameComparisons = 5000

// unrequestedNotes returns a note for up to maxListedPerKind served services that no client subscribes to. unknown lists
// the names that clients subscribe to although no such service exists. A service whose name resembles one of them comes
// first, because that client's requests are probably failing.
func unrequestedNotes(local Report, reports []Report, unknown []string) (notes []client.Seen) {
	services := findUnrequestedServices(local.served, reports)
	misspellings := findMisspellings(services, unknown, local.served)
	slices.SortStableFunc(services, func(a, b string) int {
		return cmpx.TrueFirst(misspellings[a] != nil, misspellings[b] != nil)
	})
	for _, name := range services[:min(len(services), maxListedPerKind)] {
		advice := "add it to an Envoy's --service flag, or use --dynamic"
		if asked := spelling.Nearest(name, misspellings[name]); asked != "" {
			advice = fmt.Sprintf("an Envoy asks for %q, which does not exist, so check the spelling of both names", asked)
		}
		f := client.Finding{
			Kind:    string(finding.KindUnrequested),
			Service: name,
			Command: "rollcall clients",
			Symptom: name + ": in service, but no Envoy asks for it",
			Advice:  advice,
		}
		notes = append(notes, client.Seen{Finding: withText(f), SeenBy: []string{local.Server.ID}})
	}
	return notes
}

// findUnrequestedServices returns the served services that no client subscribes to. It returns nil if there are no
// subscriptions at all, or if a client subscribes to every service.
func findUnrequestedServices(served []string, reports []Report) (names []string) {
	asked := make(map[string]bool)
	for _, r := range reports {
		if r.HasWildcard {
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
		if !asked[name] {
			names = append(names, name)
		}
	}
	return names
}

// findMisspellings groups the unknown names by the unrequested service that each resembles most, if any.
func findMisspellings(unrequested, unknown, served []string) map[string][]string {
	misspellings := make(map[string][]string)
	for i, name := range unknown {
		if i*len(unrequested) > maxNameComparisons {
			break
		}
		service := spelling.Nearest(name, unrequested)
		// If the name is served here, the server that reports it as unknown has not learned of the service yet.
		if service != "" && !slices.Contains(served, name) {
			misspellings[service] = append(misspellings[service], name)
		}
	}
	return misspellings
}
