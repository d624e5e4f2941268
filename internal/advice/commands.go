package advice

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/rollcall-fleet/rollcall/client"
)

// Route returns the command that sends a route's requests to services, by weight.
func Route(route string, services map[string]uint32) Command {
	c := Command{name: "route set", args: []string{route}}
	for _, name := range slices.Sorted(maps.Keys(services)) {
		if len(services) > 1 || strings.Contains(name, "=") {
			name = fmt.Sprintf("%s=%d", name, services[name])
		}
		c.args = append(c.args, name)
	}
	return c
}

// Group is one argument of rollcall split.
type Group struct {
	Name  string // TAG=VALUE, or RestGroup.
	Share float64
}

// RestGroup stands for the endpoints that are in no other group of a split.
const RestGroup = "rest"

// GroupsOf returns the groups of s, with the rest last.
func GroupsOf(s client.Split) (groups []Group) {
	for _, value := range slices.Sorted(maps.Keys(s.Shares)) {
		groups = append(groups, Group{s.Tag + "=" + value, s.Shares[value]})
	}
	if s.Rest != nil {
		groups = append(groups, Group{RestGroup, *s.Rest})
	}
	return groups
}

// Split returns the command that sets a fixed split.
func Split(service string, groups []Group, overflow bool) Command {
	c := Command{name: "split", args: []string{service}}
	for _, g := range groups {
		// A share has at most five significant digits, so this drops only the rounding error of a sum.
		c.args = append(c.args, fmt.Sprintf("%s:%.6g%%", g.Name, g.Share))
	}
	if overflow {
		return c.With("--overflow")
	}
	return c
}
