package status

import (
	"cmp"
	"slices"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/eds/internal/finding"
)

// harmOf returns what a problem does to callers, or "" if it does not show that they are affected.
func harmOf(p *client.Finding) client.Harm {
	switch finding.Kind(p.Kind) {
	case finding.KindSiteDown, finding.KindEmpty:
		return client.HarmDown
	case finding.KindLoginDown:
		return client.HarmErrors
	case finding.KindUnanswered:
		return client.HarmNoAnswer
	case finding.KindAddressDown:
		return client.HarmOneAddress
	}
	// A finding about failed attempts cannot be dismissed, and does not count, because retries may hide those from callers.
	if p.Dismiss.Kind == string(finding.KindFailing) {
		return client.HarmErrors
	}
	return ""
}

// addVictims fills in the victims of v, whose problems must be annotated.
func addVictims(v *client.Verdict) {
	victims := findVictims(v.Problems)
	longest := longestShortenedList(v.Problems)
	v.Victims = victims[:min(len(victims), maxAffected)]
	if longest > 0 || len(victims) > maxAffected {
		v.MinVictims = max(len(victims), longest)
	}
}

// findVictims returns each victim once, with its worst harm, and the worst first.
func findVictims(problems []client.Seen) (victims []client.Victim) {
	var sites, services, partlyDown []client.Victim
	hasAnotherName := servicesBehindOtherOutages(problems)
	addService := func(name string, harm client.Harm) {
		if !hasAnotherName[name] {
			services = append(services, client.Victim{Name: name, Harm: harm})
		}
	}
	for _, p := range problems {
		switch kind := finding.Kind(p.Kind); {
		case p.Harm == "":
		case kind == finding.KindSiteDown && p.Name == "https": // No Envoy serves any site.
			sites = append(sites, client.Victim{Name: "every HTTPS site", Harm: p.Harm})
		case kind == finding.KindSiteDown:
			sites = append(sites, client.Victim{Name: p.Name, Harm: p.Harm})
		case kind == finding.KindAddressDown:
			for _, host := range affectedBy(p).Sites {
				partlyDown = append(partlyDown, client.Victim{Name: host, Harm: p.Harm})
			}
		case kind == finding.KindLoginDown:
			for _, name := range affectedBy(p).Services {
				addService(name, p.Harm)
			}
		default:
			addService(p.Service, p.Harm)
		}
	}
	worstFirst := []client.Harm{client.HarmDown, client.HarmErrors, client.HarmNoAnswer}
	slices.SortStableFunc(services, func(a, b client.Victim) int {
		return cmp.Compare(slices.Index(worstFirst, a.Harm), slices.Index(worstFirst, b.Harm))
	})
	seen := make(map[string]bool)
	for _, v := range slices.Concat(sites, services, partlyDown) {
		if v.Name != "" && !seen[v.Name] { // The summary of a long list has no name.
			seen[v.Name] = true
			victims = append(victims, v)
		}
	}
	return victims
}

// servicesBehindOtherOutages returns the services whose outage callers know by another name: that of a site or, for a login
// service, those of the services that it protects.
func servicesBehindOtherOutages(problems []client.Seen) map[string]bool {
	services := make(map[string]bool)
	for _, p := range problems {
		kind := finding.Kind(p.Kind)
		isLoginService := kind == finding.KindLoginDown && !slices.Contains(affectedBy(p).Services, p.Service)
		if kind == finding.KindSiteDown || isLoginService {
			services[p.Service] = true
		}
	}
	return services
}

// affectedBy returns Finding.Affects, or the zero value if the problem has none.
func affectedBy(p client.Seen) client.Affected {
	if p.Affects != nil {
		return *p.Affects
	}
	return client.Affected{}
}

// longestShortenedList returns the full length of the longest list of victims that has been shortened, or 0. The lengths
// cannot be added up, because one service can be in several lists.
func longestShortenedList(problems []client.Seen) (longest int) {
	listed, omitted := make(map[finding.Kind]int), make(map[finding.Kind]int)
	for _, p := range problems {
		if affected := affectedBy(p); affected.Omitted > 0 {
			longest = max(longest, len(affected.Services)+len(affected.Sites)+affected.Omitted)
		}
		if p.Omitted == 0 {
			listed[finding.Kind(p.Kind)]++
		}
		omitted[finding.Kind(p.Kind)] += p.Omitted
	}
	// A verdict lists every failing service.
	for _, kind := range []finding.Kind{finding.KindSiteDown, finding.KindEmpty, finding.KindUnanswered} {
		if omitted[kind] > 0 {
			longest = max(longest, listed[kind]+omitted[kind])
		}
	}
	return longest
}
