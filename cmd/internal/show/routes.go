package show

import (
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/rollcall-fleet/rollcall/client"
)

// Routes writes a row for each route. A service claims a route by announcing its host and path. If other services claim
// the same route and do not get it, they are listed below its row.
func Routes(w io.Writer, now time.Time, r client.Routes) error {
	t := newTable("HOST", "PATH", "SERVICE", "BY", "ACKED", "SINCE", "ENDS")
	t.optionalColumns = 2
	conflicts := make(map[string][]string)
	for _, c := range r.Conflicts {
		conflicts[c.String()] = append(conflicts[c.String()], fmt.Sprintf("%s also claims it: %s", c.Service, c.Reason))
	}
	for _, route := range r.Routes {
		source, until := routeSource(route), ""
		if o := route.Override; o != nil {
			until = describeExpiry(now, *o)
		}
		t.addRow(route.Host, route.Prefix, formatShares(route.Shares()),
			source, fmt.Sprintf("%d/%d", route.Clients.Have, route.Clients.Of), age(now, route.Since), until)
		notes := conflicts[route.String()]
		if route.NotOnHTTPS != "" {
			notes = append(notes, "not served over HTTPS, because "+route.NotOnHTTPS)
		}
		if route.SettingsNote != "" {
			notes = append(notes, route.SettingsNote)
		}
		if len(notes) > 0 {
			t.setColour(yellow)
		}
		if settings := describeHTTPSettings(route.HTTPSettings); len(settings) > 0 {
			notes = slices.Insert(notes, 0, strings.Join(settings, ", "))
		}
		if len(notes) > 0 {
			t.setNote(strings.Join(notes, "; "))
		}
		delete(conflicts, route.String())
	}
	if _, err := t.WriteTo(w); err != nil {
		return err
	}
	// The remaining claims have no row: they are not allowed, or lie under another service's host or path.
	for _, c := range r.Conflicts {
		if _, remaining := conflicts[c.String()]; !remaining {
			continue
		}
		if _, err := fmt.Fprintln(w,
			client.Printable(fmt.Sprintf("%s: %s does not get it: %s", c, c.Service, c.Reason))); err != nil {
			return err
		}
	}
	return nil
}

// routeSource describes who set or claimed a route.
func routeSource(r client.Route) string {
	switch {
	case r.Override != nil && r.Override.Actor != "":
		return "operator " + r.Override.Actor
	case r.Source == "name":
		return "its name"
	case r.Source == "policy":
		return "member, by policy"
	case r.Source == "signed":
		return "member, signed"
	default:
		return r.Source
	}
}

// formatShares formats services with their weights: "a" for a single service, or "a=95 b=5".
func formatShares(services map[string]uint32) string {
	names := slices.Sorted(maps.Keys(services))
	if len(names) < 2 {
		return strings.Join(names, "")
	}
	for i, name := range names {
		names[i] = fmt.Sprintf("%s=%d", name, services[name])
	}
	return strings.Join(names, " ")
}
