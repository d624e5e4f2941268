package api

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"

	"github.com/rollcall-fleet/rollcall/eds/internal/override"
	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
	"github.com/rollcall-fleet/rollcall/internal/util/spelling"
)

// unknownName is a name in a declared state that matches nothing in the fleet. Either it is misspelled, or the override
// will take effect when the service or endpoint appears.
type missing struct {
	said, name string
	known      func() []string // candidates returns the known names from which to suggest a correction.
}

// unknownNameWarnings returns warnings about names in a declared state that this server does not know. Services and
// selectors come first, because there may be many addresses.
func unknown(snap *registry.Snapshot, wanted []override.Override) (warnings []string) {
	if !snap.Settled { // The server has not discovered the whole fleet yet.
		return nil
	}
	all := slices.Concat(missingServices(snap, wanted), missingSelected(snap, wanted), missingAddresses(snap, wanted))
	// Finding a suggestion is slow, so do it only for the listed names.
	for _, m := range all[:min(few, len(all))] {
		if near := spelling.Nearest(m.name, m.known()); near != "" {
			m.said += fmt.Sprintf("; did you mean %q?", near)
		}
		warnings = append(warnings, m.said)
	}
	if more := len(all) - few; more > 0 {
		warnings = append(warnings, fmt.Sprintf("%d more names are unknown", more))
	}
	return warnings
}

// unknownServices finds services that have no members, unless the declared state gives them an endpoint list.
func missingServices(snap *registry.Snapshot, wanted []override.Override) (all []missing) {
	known := make(map[string]bool, len(snap.Services))
	for _, s := range snap.Services {
		if len(s.Endpoints) > 0 || s.Last != nil {
			known[s.Name] = true
		}
	}
	named := make(map[string]bool)
	for _, o := range wanted {
		if o.Mode != "" {
			known[o.Service] = true
		}
		named[o.Service] = true
		for _, t := range o.To {
			named[t.Service] = true
		}
	}
	delete(named, "") // Routes and selectors have an empty service name.
	names := func() []string { return slices.Sorted(maps.Keys(known)) }
	for _, name := range slices.Sorted(maps.Keys(named)) {
		if !known[name] {
			all = append(all, missing{fmt.Sprintf("service %q has no members: what is declared for it waits for them", name), name, names})
		}
	}
	return all
}

// unmatchedSelectors finds selectors that match no endpoint.
func missingSelected(snap *registry.Snapshot, wanted []override.Override) (all []missing) {
	selections := 0
	for _, o := range wanted {
		if o.Kind() != override.OfSelection {
			continue
		}
		// The store rejects a state with this many selectors anyway.
		if selections++; selections > override.MaxSelections {
			break
		}
		selection := o.Selection()
		if _, of := countSelected(snap, selection); of > 0 {
			continue
		}
		m := missing{fmt.Sprintf("no endpoint has %s: the override waits for one", selection), "", func() []string { return nil }}
		for _, name := range slices.Sorted(maps.Keys(selection)) {
			known := valuesIn(snap.Services, func(e *registry.Endpoint) string { return override.ValueOf(name, &e.Endpoint) })
			if !slices.Contains(known, selection[name]) {
				m.name, m.known = selection[name], func() []string { return known }
				break
			}
		}
		all = append(all, m)
	}
	return all
}

// unknownAddresses finds addresses that are neither endpoints of their service nor in one of the declared endpoint
// lists. Unknown services are skipped.
func missingAddresses(snap *registry.Snapshot, wanted []override.Override) (all []missing) {
	listed := make(map[override.Key]bool)
	for _, o := range wanted {
		for _, e := range o.Endpoints {
			listed[override.Key{Service: o.Service, Endpoint: e.Addr.String()}] = true
		}
	}
	for _, o := range wanted {
		addr, err := netip.ParseAddrPort(o.Endpoint)
		if err != nil || listed[o.Key] {
			continue
		}
		if s, known := snap.Find(o.Service); known && len(s.Endpoints) > 0 && len(s.At(addr)) == 0 {
			all = append(all, missing{fmt.Sprintf("service %q has no endpoint %s: its override waits for it", o.Service, addr), addr.String(), func() []string {
				return valuesIn([]registry.Service{s}, func(e *registry.Endpoint) string { return e.Addr.String() })
			}})
		}
	}
	return all
}

// distinctValues applies a function to every endpoint of the services, and returns the distinct non-empty results,
// sorted.
func valuesIn(services []registry.Service, of func(*registry.Endpoint) string) []string {
	values := make(map[string]bool)
	for _, s := range services {
		for _, e := range s.Endpoints {
			values[of(e)] = true
		}
	}
	delete(values, "")
	return slices.Sorted(maps.Keys(values))
}
