// Package split divides a service's traffic between groups of endpoints, and implements ramps, which change the shares
// in timed steps. It uses only endpoint weights, which both Envoy and gRPC clients obey. The registry calls Weigh, and
// package reconcile drives the ramps. Weights depend on nothing but the input, so all EDS servers compute the same
// ones.
package split

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/rollcall-fleet/rollcall/fleet"
)

// Share is a fraction of all requests, in thousandths of a percent.
type Share uint32

// Whole is a share of 100%.
const Whole Share = 100_000

// MaxGroups limits the groups of a Split.
const MaxGroups = 16

// Split groups a service's endpoints by the value of one tag, and gives each group a share of the requests.
type Split struct {
	Tag      string  // The API's name of the tag: az, region, canary or a custom tag.
	Groups   []Group // Sorted by value, with the rest last. The shares add up to Whole.
	Overflow bool    // Give the share of a group without endpoints to the other groups, however small they are.
	Ramp     *Ramp   // How the first group reaches its share. Nil means at once.
}

// Group is the set of endpoints that have one value of the tag.
type Group struct {
	Value string
	Rest  bool // The group has no Value, and contains all endpoints that are in no other group.
	Share Share
}

// Check validates s.
func (s *Split) Check() error {
	if s.Tag == "" || s.Tag == "load_balancing_weight" {
		return fmt.Errorf("tag is %q: want the name of a tag", s.Tag)
	}
	if err := fleet.CheckText("tag", s.Tag); err != nil {
		return err
	}
	if len(s.Groups) == 0 || len(s.Groups) > MaxGroups {
		return fmt.Errorf("%d groups: want 1 to %d", len(s.Groups), MaxGroups)
	}
	sum := Share(0)
	for i, g := range s.Groups {
		if err := fleet.CheckText("value of "+s.Tag, g.Value); err != nil {
			return err
		}
		isBoolean := g.Value == "true" || g.Value == "false"
		switch {
		case g.Rest && (g.Value != "" || i < len(s.Groups)-1):
			return errors.New("the rest has a value, or is not last")
		case s.Tag == "canary" && !g.Rest && !isBoolean:
			return fmt.Errorf("the value of canary is %.100q: want true or false", g.Value)
		case !g.Rest && i > 0 && s.Groups[i-1].Value >= g.Value:
			return fmt.Errorf("groups are not sorted, or %q is given twice", g.Value)
		case g.Share > Whole:
			return fmt.Errorf("the share of %s is %s: want at most 100 %%", s.GroupName(i), g.Share)
		}
		sum += g.Share
	}
	if sum != Whole {
		return fmt.Errorf("the shares add up to %s: want 100 %%, or rest: for all other endpoints", sum)
	}
	return s.checkRamp()
}

// GroupOf returns the index of the group for a tag value, or -1 if there is none.
func (s *Split) GroupOf(value string) int {
	for i, g := range s.Groups {
		if g.Rest || g.Value == value {
			return i
		}
	}
	return -1
}

// GroupOfEndpoint returns the index of e's group, or -1 if there is none.
func (s *Split) GroupOfEndpoint(e *fleet.Endpoint) int { return s.GroupOf(s.TagValue(e)) }

// FailingShare returns the share of the requests that fail if only the groups for which hasEndpoint is true can serve.
// The requests of the empty groups go to the others if those can take them. The first row that matches applies:
//
//	The groups that have endpoints                         What fails
//	include the rest of a ramp, even at 0%                 nothing, because the rest had all requests before the ramp
//	have no share                                          everything
//	have the majority, or the split overflows              nothing; with a majority, their load less than doubles
//	have half of the shares or less                        the other shares, so that a small canary is not overrun
//
// A named group with 0% never stands in, because that is how a version is rolled back.
func (s *Split) FailingShare(hasEndpoint func(group int) bool) Share {
	var present Share
	for g, group := range s.Groups {
		if hasEndpoint(g) {
			present += group.Share
		}
	}
	switch {
	case s.Ramp != nil && hasEndpoint(1):
		return 0
	case present == 0:
		return Whole
	case 2*present > Whole, s.Overflow:
		return 0
	default:
		return Whole - present
	}
}

// SameGroups reports whether s and o group endpoints in the same way, ignoring the shares. Either may be nil.
func (s *Split) SameGroups(o *Split) bool {
	if s == o {
		return true
	}
	if s == nil || o == nil {
		return false
	}
	same := func(a, b Group) bool { return a.Value == b.Value && a.Rest == b.Rest }
	return s.Tag == o.Tag && slices.EqualFunc(s.Groups, o.Groups, same)
}

// TagValue returns e's value for the tag that s groups by.
func (s *Split) TagValue(e *fleet.Endpoint) string {
	switch s.Tag {
	case "az":
		return e.Locality.Zone
	case "region":
		return e.Locality.Region
	case "canary":
		return strconv.FormatBool(e.Canary)
	default:
		return e.Tags[s.Tag]
	}
}

// GroupName describes a group for display. A negative index stands for the endpoints that are in no group.
func (s *Split) GroupName(group int) string {
	if group < 0 || s.Groups[group].Rest {
		return "the rest"
	}
	return s.Tag + "=" + s.Groups[group].Value
}

// String lists the groups and their shares.
func (s *Split) String() string {
	parts := make([]string, len(s.Groups))
	for i, g := range s.Groups {
		parts[i] = s.GroupName(i) + " " + g.Share.String()
	}
	return strings.Join(parts, ", ")
}

// Percent returns s in percent.
func (s Share) Percent() float64 { return float64(s) / 1000 }

// FromPercent converts a percentage to a Share. It reports false if p is out of range or has more than three decimals.
func FromPercent(p float64) (Share, bool) {
	if !(p >= 0 && p <= 100) {
		return 0, false
	}
	s := Share(p*1000 + 0.5)
	return s, s.Percent() == p
}

// String formats s as a percentage.
func (s Share) String() string { return strconv.FormatFloat(s.Percent(), 'f', -1, 64) + " %" }
