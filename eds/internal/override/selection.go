package override

import (
	"errors"
	"fmt"
	"net/netip"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/rollcall-fleet/rollcall/fleet"
)

// The names of the conditions in a Selection.
const (
	InRegion  = "region"
	InZone    = "zone"
	AtAddress = "ip"
	WithTag   = "tag." // A prefix, followed by the API's name of a tag.
)

// MaxSelections limits the active selections, because every endpoint is matched against all of them.
const MaxSelections = 100

// Selection selects endpoints across all services. It maps condition names to values, and an endpoint must meet every
// condition.
type Selection map[string]string

// Key returns the key of the override for the endpoints that s selects.
func (s Selection) Key() Key {
	values := make(url.Values, len(s))
	for name, value := range s {
		values.Set(name, value)
	}
	return Key{Endpoint: values.Encode()}
}

// Selection returns the conditions that k encodes, or nil if k is of another kind.
func (k Key) Selection() Selection {
	if k.Kind() != KindSelection {
		return nil
	}
	values, err := url.ParseQuery(k.Endpoint)
	if err != nil {
		return nil
	}
	s := make(Selection, len(values))
	for name := range values {
		s[name] = values.Get(name)
	}
	return s
}

// Check validates s.
func (s Selection) Check() error {
	if len(s) == 0 {
		return errors.New("nothing is selected: want a zone, region, ip or tag")
	}
	for _, name := range s.names() {
		value := s[name]
		isBuiltIn := name == InRegion || name == InZone || name == AtAddress
		isTag := strings.HasPrefix(name, WithTag) && name != WithTag
		switch {
		case !isBuiltIn && !isTag:
			return fmt.Errorf("condition %.100q is unknown: want a zone, region, ip or tag", name)
		case value == "":
			return fmt.Errorf("%s is empty", name)
		case name == WithTag+"az":
			return fmt.Errorf("condition %s is not possible: use %s", name, InZone)
		case name == WithTag+"region":
			return fmt.Errorf("condition %s is not possible: use %s", name, InRegion)
		case name == WithTag+"canary" && value != "true" && value != "false":
			return fmt.Errorf("%s is %.100q: want true or false", name, value)
		case name == AtAddress:
			if ip, err := netip.ParseAddr(value); err != nil || ip.String() != value {
				return fmt.Errorf("ip is %.100q: want an IP address in its canonical form", value)
			}
		}
		if err := errors.Join(fleet.CheckText("the name of a condition", name),
			fleet.CheckText(name, value)); err != nil {
			return err
		}
	}
	return nil
}

func (k Key) checkSelection() error {
	s := k.Selection()
	if err := s.Check(); err != nil {
		return err
	}
	if s.Key() != k {
		return fmt.Errorf("selection %.100q is not in its canonical form", k.Endpoint)
	}
	return nil
}

func (o Override) checkSelection() error {
	if o.State != Drain && o.State != "" {
		return fmt.Errorf("state is %.60q: want drain, which is all that can be set for endpoints of all services",
			o.State)
	}
	if o.State != Drain || o.Weight != 0 || len(o.Tags) > 0 {
		return errors.New("state drain is all that can be set for endpoints of all services")
	}
	return nil
}

// Matches reports whether e meets all conditions.
func (s Selection) Matches(e *fleet.Endpoint) bool {
	for name, value := range s {
		if ValueOf(name, e) != value {
			return false
		}
	}
	return true
}

// ValueOf returns e's value for the named condition.
func ValueOf(name string, e *fleet.Endpoint) string {
	switch name {
	case InRegion:
		return e.Locality.Region
	case InZone:
		return e.Locality.Zone
	case AtAddress:
		return e.Addr.Addr().String()
	case WithTag + "canary":
		return strconv.FormatBool(e.Canary)
	default:
		return e.Tags[strings.TrimPrefix(name, WithTag)]
	}
}

// String formats s as name=value pairs, sorted by name.
func (s Selection) String() string {
	parts := s.names()
	for i, name := range parts {
		parts[i] = name + "=" + s[name]
	}
	return strings.Join(parts, " ")
}

func (s Selection) names() []string {
	names := make([]string, 0, len(s))
	for name := range s {
		names = append(names, name)
	}
	slices.Sort(names)
	return names
}

// checkSelectionLimit returns ErrFull if o would exceed MaxSelections.
func (b *batch) checkSelectionLimit(o Override) error {
	if o.Kind() != KindSelection || o.Revoked || b.get(o.Key).active {
		return nil
	}
	n := 0
	for _, other := range b.activeOverrides() {
		// Selections have no service, so they sort first.
		if other.Service != "" {
			break
		}
		if other.Kind() == KindSelection {
			n++
		}
	}
	if n >= MaxSelections {
		return fmt.Errorf("%s: %w: %d selections are in force", o.Key.Name(), ErrFull, n)
	}
	return nil
}
