package fleet

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"
)

// Limits and defaults for an endpoint's fields.
const (
	MaxServiceName = 200   // In bytes.
	MaxWeight      = 65535 // Envoy sums the weights of a locality in 32 bits.
	DefaultWeight  = 1
	MaxTags        = 32
)

// XDSCluster is the name of the cluster through which Envoy reaches the EDS servers in a generated bootstrap. Every
// service becomes a cluster with the service's name, so no service may use this name.
const XDSCluster = "xds_cluster"

// CheckService returns an error if name is not a valid service name. The name must be usable both as an EDS resource
// name and as one segment of a URL path.
func CheckService(name string) error {
	switch {
	case name == "":
		return errors.New("service name is empty")
	case len(name) > MaxServiceName:
		return fmt.Errorf("service name is %d bytes long, at most %d are allowed", len(name), MaxServiceName)
	case strings.Contains(name, "/"):
		return fmt.Errorf("service name %q contains a slash", name)
	case strings.Contains(name, " "):
		return fmt.Errorf("service name %q contains a space", name)
	case name == "." || name == "..":
		return fmt.Errorf("service name %q is a relative path", name)
	case name == "*":
		return errors.New(`service name "*" is xDS's wildcard`)
	case name == XDSCluster:
		return fmt.Errorf("service name %q is reserved for the cluster of EDS servers in each Envoy", name)
	case !utf8.ValidString(name) || strings.ContainsFunc(name, isUnprintable):
		return fmt.Errorf("service name %q has unprintable characters", name)
	}
	return nil
}

// CheckAddr returns an error if addr cannot be sent to Envoy as the address of an endpoint.
func CheckAddr(addr netip.AddrPort) error {
	ip := addr.Addr()
	switch {
	case !ip.IsValid():
		return errors.New("address is not an IP address")
	case ip.IsUnspecified():
		return fmt.Errorf("address %s means every interface: want one that clients can reach", ip)
	case ip.IsMulticast():
		return fmt.Errorf("address %s is a multicast address", ip)
	case ip == netip.AddrFrom4([4]byte{255, 255, 255, 255}):
		return fmt.Errorf("address %s is the broadcast address", ip)
	case ip.Zone() != "":
		return fmt.Errorf("address %s has a zone, which only this machine understands", ip)
	case ip.Is4In6():
		return fmt.Errorf("address %s is an IPv4 address in IPv6 form, write %s", ip, ip.Unmap())
	case addr.Port() == 0:
		return errors.New("port is 0: want 1 to 65535")
	}
	return nil
}

// CheckWeight returns an error unless w is between 1 and [MaxWeight].
func CheckWeight(w uint32) error {
	if w < 1 || w > MaxWeight {
		return fmt.Errorf("weight is %d: want 1 to %d", w, MaxWeight)
	}
	return nil
}

// Check validates the endpoint, and returns all problems joined into one error.
func (e Endpoint) Check() error {
	errs := []error{
		CheckAddr(e.Addr), CheckWeight(e.Weight),
		CheckText("region", e.Locality.Region), CheckText("az", e.Locality.Zone),
	}
	switch e.Health {
	case Healthy, Unhealthy, Hanging, Draining:
	default:
		errs = append(errs, fmt.Errorf("state %q: want healthy, unhealthy or draining", e.Health))
	}
	return errors.Join(append(errs, CheckTags(e.Tags))...)
}

// reservedTags are the metadata keys that rollcall sets from other fields.
var reservedTags = []string{"az", "region", "canary", "load_balancing_weight"}

// CheckTags returns an error if tags cannot be used as Envoy's subset load balancing metadata.
func CheckTags(tags map[string]string) error {
	if len(tags) > MaxTags {
		return fmt.Errorf("%d tags, at most %d are allowed", len(tags), MaxTags)
	}
	for k, v := range tags {
		if k == "" {
			return errors.New("a tag has an empty name")
		}
		if slices.Contains(reservedTags, k) {
			return fmt.Errorf("tag %q is reserved: set it with its own option", k)
		}
		if err := errors.Join(CheckText("tag name", k), CheckText("tag "+k, v)); err != nil {
			return err
		}
	}
	return nil
}

// CheckText returns an error if s is longer than [MaxServiceName] bytes, or contains characters that are unsafe in a
// protobuf string, a log line or a terminal. The first argument names the value in the error.
func CheckText(what, s string) error {
	if len(s) > MaxServiceName {
		return fmt.Errorf("%s is %d bytes long, at most %d are allowed", what, len(s), MaxServiceName)
	}
	if !utf8.ValidString(s) || strings.ContainsFunc(s, isUnprintable) {
		return fmt.Errorf("%s %q has unprintable characters", what, s)
	}
	return nil
}

// isUnprintable reports whether r is a control character, a line break, a change of writing direction or an invisible
// character. Such characters could make one name look like another.
func isUnprintable(r rune) bool { return !unicode.IsPrint(r) }

// CheckProject returns an error unless name is empty or has the characters that Compose allows in a project's name.
func CheckProject(name string) error {
	isInvalid := func(r rune) bool {
		isLetter := ('a' <= r && r <= 'z') || ('A' <= r && r <= 'Z')
		isDigit := '0' <= r && r <= '9'
		return !isLetter && !isDigit && !strings.ContainsRune("-_.", r)
	}
	if strings.ContainsFunc(name, isInvalid) {
		return fmt.Errorf("project name %.60q: want only letters, digits, hyphens, underscores and dots", name)
	}
	return nil
}
