package fleet

import (
	"fmt"
	"slices"
	"strings"
)

// The limits of routes.
const (
	MaxRoute  = 300 // bytes of one
	MaxRoutes = 32  // of a member
)

// Route is a host, and the part of its paths, that a service answers.
type Route struct {
	Host   string `json:"Host"`   // in lower case, without a port
	Prefix string `json:"Prefix"` // "/" for all paths, or whole segments like "/api"
}

// ParseRoute parses "HOST[/PREFIX]", like "shop.example.org/api".
func ParseRoute(s string) (Route, error) {
	if len(s) > MaxRoute {
		return Route{}, fmt.Errorf("route is %d bytes long, at most %d are allowed", len(s), MaxRoute)
	}
	host, path, _ := strings.Cut(s, "/")
	if !IsHostName(host) {
		return Route{}, fmt.Errorf("route %q: %q is not a host name: want letters, digits, '-', '_' and single dots, and no port", s, host)
	}
	prefix := strings.TrimSuffix(path, "/")
	for segment := range strings.SplitSeq(prefix, "/") {
		if path != "" && (segment == "" || segment == "." || segment == ".." || strings.ContainsFunc(segment, notPathChar)) {
			return Route{}, fmt.Errorf("route %q: path %q: want segments like /api/v1, without escapes", s, "/"+path)
		}
	}
	return Route{Host: strings.ToLower(host), Prefix: "/" + prefix}, nil
}

// String returns the canonical form that ParseRoute reads: "shop.example.org/api", or the host
// alone for all paths.
func (r Route) String() string {
	if r.Prefix == "/" {
		return r.Host
	}
	return r.Host + r.Prefix
}

// Compare orders routes as they are matched: by host, then the longest prefix first.
func (r Route) Compare(o Route) int {
	if c := strings.Compare(r.Host, o.Host); c != 0 {
		return c
	}
	if c := len(o.Prefix) - len(r.Prefix); c != 0 {
		return c
	}
	return strings.Compare(r.Prefix, o.Prefix)
}

// IsHostName reports whether a client can send s as Host. It allows underscores, which service
// names and internal DNS often have.
func IsHostName(s string) bool {
	if len(s) > 253 {
		return false
	}
	for label := range strings.SplitSeq(s, ".") {
		if label == "" || len(label) > 63 || strings.ContainsFunc(label, notHostChar) {
			return false
		}
	}
	return true
}

func notHostChar(r rune) bool { return !alphanumeric(r) && r != '-' && r != '_' }

// notPathChar reports what RFC 3986 does not allow in a segment as it is. An escape is refused,
// too: proxies and servers differ in what they decode.
func notPathChar(r rune) bool {
	return !alphanumeric(r) && !strings.ContainsRune("-._~!$&'()*+,;=:@", r)
}

func alphanumeric(r rune) bool {
	return r >= 'a' && r <= 'z' || r >= 'A' && r <= 'Z' || r >= '0' && r <= '9'
}

// ProtocolH2 is HTTP/2 without an upgrade, also where there is no TLS.
const ProtocolH2 = "h2"

// CheckProtocol reports why p cannot be the protocol of an endpoint. "" is HTTP/1.1.
func CheckProtocol(p string) error {
	if p != "" && p != ProtocolH2 {
		return fmt.Errorf("protocol %.20q: want h2, or none for HTTP/1.1", p)
	}
	return nil
}

// checkRoutes reports why a member cannot announce routes.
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
		case slices.Contains(routes[:i], r):
			return fmt.Errorf("route %q occurs twice", r)
		}
	}
	return nil
}

// parseRoutes reads routes from the network.
func parseRoutes(list []string) ([]Route, error) {
	if len(list) > MaxRoutes { // before any work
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
