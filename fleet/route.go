package fleet

import (
	"fmt"
	"slices"
	"strings"
)

// Limits on routes.
const (
	MaxRoute  = 300 // Maximum length of one route, in bytes.
	MaxRoutes = 32  // Maximum number of routes per member.
)

// Route is a host name and path prefix whose requests are sent to a service.
type Route struct {
	Host   string `json:"Host"`   // In lower case, without a port. It may be a wildcard: see ParseRoute.
	Prefix string `json:"Prefix"` // Either "/" for all paths, or whole path segments such as "/api".
}

// ParseRoute parses a route of the form "HOST[/PREFIX]", such as "shop.example.org/api". The host "*.example.org"
// matches every name below example.org. The host "*" matches all names, and members cannot claim it.
func ParseRoute(s string) (Route, error) {
	if len(s) > MaxRoute {
		return Route{}, fmt.Errorf("route is %d bytes long, at most %d are allowed", len(s), MaxRoute)
	}
	host, path, _ := strings.Cut(s, "/")
	switch {
	case isRouteHost(host):
	case strings.Contains(host, "*"):
		return Route{}, fmt.Errorf("route %q: %q is not a host name or a wildcard such as *.example.org", s, host)
	default:
		return Route{}, fmt.Errorf(
			"route %q: %q is not a host name: want letters, digits, '-', '_' and single dots, and no port", s, host)
	}
	prefix := strings.TrimSuffix(path, "/")
	for segment := range strings.SplitSeq(prefix, "/") {
		isDots := segment == "." || segment == ".."
		isInvalid := segment == "" || isDots || strings.ContainsFunc(segment, isInvalidPathChar)
		if path != "" && isInvalid {
			return Route{}, fmt.Errorf("route %q: path %q: want segments like /api/v1, without escapes", s, "/"+path)
		}
	}
	return Route{Host: strings.ToLower(host), Prefix: "/" + prefix}, nil
}

// String returns the route in the canonical form that [ParseRoute] accepts, such as "shop.example.org/api". A route for
// all paths is only the host name.
func (r Route) String() string {
	if r.Prefix == "/" {
		return r.Host
	}
	return r.Host + r.Prefix
}

// Compare orders routes by matching priority: by host, and then with the longest prefix first.
func (r Route) Compare(o Route) int {
	if c := strings.Compare(r.Host, o.Host); c != 0 {
		return c
	}
	if c := len(o.Prefix) - len(r.Prefix); c != 0 {
		return c
	}
	return strings.Compare(r.Prefix, o.Prefix)
}

// IsHostName reports whether s is a valid host name for an HTTP Host header, without a port. It allows underscores,
// which are common in service names and internal DNS.
func IsHostName(s string) bool {
	if len(s) > 253 {
		return false
	}
	for label := range strings.SplitSeq(s, ".") {
		if label == "" || len(label) > 63 || strings.ContainsFunc(label, isInvalidHostChar) {
			return false
		}
	}
	return true
}

func isInvalidHostChar(r rune) bool { return !isAlphanumeric(r) && r != '-' && r != '_' }

// isInvalidPathChar reports whether RFC 3986 forbids r unescaped in a path segment. That includes the percent sign, so
// escapes are rejected: proxies and servers differ in which ones they decode.
func isInvalidPathChar(r rune) bool {
	return !isAlphanumeric(r) && !strings.ContainsRune("-._~!$&'()*+,;=:@", r)
}

func isAlphanumeric(r rune) bool {
	isLower := r >= 'a' && r <= 'z'
	isUpper := r >= 'A' && r <= 'Z'
	isDigit := r >= '0' && r <= '9'
	return isLower || isUpper || isDigit
}

// ProtocolH2 is HTTP/2 with prior knowledge, meaning without an upgrade, even on connections without TLS.
const ProtocolH2 = "h2"

// ProtocolHTTPS is HTTP/1.1 over TLS. The endpoint's certificate is not verified.
const ProtocolHTTPS = "https"

// ProtocolTCP is any protocol other than HTTP, for a service whose copies each have their own data, such as a database.
// Only one copy gets connections.
const ProtocolTCP = "tcp"

// ProtocolTCPPool is like [ProtocolTCP] for interchangeable copies. Every copy that passes its health check gets connections.
const ProtocolTCPPool = "tcp-pool"

// IsTCP reports whether a protocol is [ProtocolTCP] or [ProtocolTCPPool].
func IsTCP(protocol string) bool { return protocol == ProtocolTCP || protocol == ProtocolTCPPool }

// CheckProtocol returns an error unless p is a valid endpoint protocol: one of the Protocol constants, or "" for HTTP/1.1.
func CheckProtocol(p string) error {
	if p != "" && p != ProtocolH2 && p != ProtocolHTTPS && !IsTCP(p) {
		return fmt.Errorf("protocol %.20q: want h2, https, tcp, tcp-pool, or none for HTTP/1.1", p)
	}
	return nil
}

// ParseProtocol converts the name of a protocol as users write it, in which HTTP/1.1 is "http1", to its announced form.
func ParseProtocol(name string) (string, error) {
	protocol := omitDefault(strings.ToLower(name), "http1")
	if CheckProtocol(protocol) != nil {
		return "", fmt.Errorf("protocol %.20q: want http1, h2, https, tcp or tcp-pool", name)
	}
	return protocol, nil
}

// checkRoutes returns an error if a member has too many routes, or if one is invalid, duplicated, a catch-all or not in
// canonical form.
func checkRoutes(routes []Route) error {
	if len(routes) > MaxRoutes {
		return fmt.Errorf("%d routes, at most %d are allowed", len(routes), MaxRoutes)
	}
	for i, r := range routes {
		switch parsed, err := ParseRoute(r.String()); {
		case err != nil:
			return err
		case parsed != r:
			return fmt.Errorf("route %q is not in canonical form: want %q", r, parsed)
		case r.Host == catchAllHost:
			return fmt.Errorf("route %q matches every host, so only an operator can set it, with rollcall route set", r)
		case slices.Contains(routes[:i], r):
			return fmt.Errorf("route %q occurs twice", r)
		}
	}
	return nil
}

// parseRoutes parses routes received from the network, which must be in canonical form.
func parseRoutes(list []string) ([]Route, error) {
	if len(list) > MaxRoutes { // Check the count before spending time on parsing.
		// This only produces the error about too many routes.
		return nil, checkRoutes(make([]Route, len(list)))
	}
	var routes []Route
	for _, s := range list {
		r, err := ParseRoute(s)
		if err == nil && r.String() != s {
			err = fmt.Errorf("route %q is not in canonical form: want %q", s, r)
		}
		if err != nil {
			return nil, err
		}
		routes = append(routes, r)
	}
	return routes, nil
}
