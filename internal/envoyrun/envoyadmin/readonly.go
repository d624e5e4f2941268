package envoyadmin

import (
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"strings"

	"github.com/rollcall-fleet/rollcall/internal/config/shellword"
)

// readOnly passes on GET and HEAD requests. Envoy requires POST for every page that changes its state.
func readOnly(socket string, next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch {
		case mayBeRebinding(r):
			http.Error(w, "unknown host: send localhost or an IP address as the Host header", http.StatusMisdirectedRequest)
		case r.Method != http.MethodGet && r.Method != http.MethodHead:
			http.Error(w, fmt.Sprintf("this port only reads: send changes to Envoy's admin socket, as root or as Envoy's user:\n"+
				"curl -X POST --unix-socket %s %s", shellword.Quote(socket), shellword.Quote("http://localhost"+r.URL.RequestURI())),
				http.StatusForbidden)
		default:
			next.ServeHTTP(w, r)
		}
	})
}

// mayBeRebinding reports whether r has reached a loopback address under a name that another site could control, as in DNS
// rebinding. Any other address was opened on purpose, and monitors know it by names that this process cannot list.
func mayBeRebinding(r *http.Request) bool {
	if local, isTCP := r.Context().Value(http.LocalAddrContextKey).(*net.TCPAddr); isTCP && !local.IP.IsLoopback() {
		return false
	}
	host := (&url.URL{Host: r.Host}).Hostname()
	if _, err := netip.ParseAddr(host); err == nil {
		return false
	}
	return host != "" && !strings.EqualFold(strings.TrimSuffix(host, "."), "localhost") // Browsers always send a host.
}
