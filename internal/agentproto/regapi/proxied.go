package regapi

import (
	"net/http"
	"slices"
)

// IsProxied reports whether r shows signs of a reverse proxy. The proxy may connect over loopback, but its client may be
// anywhere.
func IsProxied(r *http.Request) bool {
	if !r.ProtoAtLeast(1, 1) { // By default, nginx adds no header, but uses HTTP/1.0.
		return true
	}
	return slices.ContainsFunc([]string{"Forwarded", "X-Forwarded-For", "X-Real-Ip", "Via"}, func(name string) bool {
		return r.Header.Get(name) != ""
	})
}
