package route

import (
	"net/netip"
	"strings"
)

// SiteCheckPath is the path prefix at which HTTPS Envoys answer the EDS servers' site checks themselves.
const SiteCheckPath = "/.well-known/rollcall-check/"

// IsDomain reports whether the host of a route is an exact name that DNS could list, as opposed to a wildcard, an IP
// address or a single label.
func IsDomain(host string) bool {
	if !strings.Contains(host, ".") || strings.ContainsAny(host, "*_") {
		return false
	}
	_, err := netip.ParseAddr(host)
	return err != nil
}
