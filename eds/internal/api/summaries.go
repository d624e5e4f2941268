package api

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/google/uuid"

	"github.com/rollcall-fleet/rollcall/eds/internal/override"
	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
	"github.com/rollcall-fleet/rollcall/internal/agentproto"
)

// maxOverrideSummaries is the number of overrides that the overview shows per service.
const maxOverrideSummaries = 3

// summarizeOverrides returns short descriptions of the overrides (operators' instructions) that affect each service.
func summarizeOverrides(snap *registry.Snapshot, overrides []override.Override) map[string][]string {
	summaries, hasSelectors := make(map[string][]string), false
	for _, o := range overrides {
		switch o.Kind() {
		case override.KindRoute:
			for _, to := range o.To {
				summaries[to.Service] = append(summaries[to.Service], describeOverride(snap, o))
			}
		case override.KindSelection:
			hasSelectors = true
		default:
			summaries[o.Service] = append(summaries[o.Service], describeOverride(snap, o))
		}
	}
	if !hasSelectors {
		return summaries
	}
	for _, s := range snap.Services {
		for _, h := range s.Endpoints {
			if h.Override == nil || h.Override.Kind() != override.KindSelection {
				continue
			}
			if summary := describeOverride(snap, *h.Override); !slices.Contains(summaries[s.Name], summary) {
				summaries[s.Name] = append(summaries[s.Name], summary)
			}
		}
	}
	return summaries
}

// describeOverride returns a short description of an override, without the service name.
func describeOverride(snap *registry.Snapshot, o override.Override) string {
	switch o.Kind() {
	case override.KindRoute, override.KindClaim:
		return o.Key.Name()
	case override.KindSelection:
		return fmt.Sprintf("%s %s", override.Drain, o.Selection())
	case override.KindList:
		if len(o.Endpoints) == 1 {
			target := o.Endpoints[0].Addr.String()
			if o.Mode == override.Pin { // A pinned container may have moved to another port.
				target = cmp.Or(agentproto.ContainerKey(o.Endpoints[0].Tags), target)
			}
			return string(o.Mode) + " " + target
		}
		return fmt.Sprintf("%s %d endpoints", o.Mode, len(o.Endpoints))
	case override.KindSplit:
		if o.Split != nil { // Split is nil once the override has been revoked.
			return "split " + o.Split.Tag
		}
		return o.Key.Name()
	case override.KindSettings:
		return o.ServiceSettings.Describe()
	}
	what := string(o.State)
	switch {
	case what != "":
	case o.Weight != 0:
		what = fmt.Sprintf("weight %d", o.Weight)
	default:
		what = "tags"
	}
	return what + " " + endpointAddress(snap, o.Endpoint)
}

// endpointAddress returns the ip:port of an endpoint that an override identifies by process UUID. An address, a container
// and an unknown UUID are returned unchanged.
func endpointAddress(snap *registry.Snapshot, endpoint string) string {
	if id, err := uuid.Parse(endpoint); err == nil {
		if m, known := snap.Member(id); known {
			return m.Endpoint.Addr.String()
		}
	}
	return endpoint
}

// truncateSummaries limits a list to maxOverrideSummaries items, using the last one to count the omitted items.
func truncateSummaries(summaries []string) []string {
	if len(summaries) <= maxOverrideSummaries {
		return summaries
	}
	return append(slices.Clone(summaries[:maxOverrideSummaries-1]),
		fmt.Sprintf("%d more", len(summaries)-maxOverrideSummaries+1))
}
