package routing

import (
	"strings"

	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	routev3 "github.com/envoyproxy/go-control-plane/envoy/config/route/v3"

	"github.com/rollcall-fleet/rollcall/fleet"
)

// setResponseHeaders makes a route replace and remove the headers in the settings. That includes the responses that
// Envoy creates itself for the route, such as a 503.
func setResponseHeaders(envoyRoute *routev3.Route, settings fleet.HTTPSettings) {
	for name, value := range settings.ResponseHeaders() {
		if value == "" {
			envoyRoute.ResponseHeadersToRemove = append(envoyRoute.ResponseHeadersToRemove, name)
		} else {
			replaceResponseHeader(envoyRoute, name, value)
		}
	}
}

// replaceResponseHeader sets a header to a literal value. Of several calls for one name, the last takes effect.
func replaceResponseHeader(envoyRoute *routev3.Route, name, value string) {
	// Envoy reads the value as a format string, in which %HOSTNAME% is the machine's name and a single % is an error.
	literal := strings.ReplaceAll(value, "%", "%%")
	envoyRoute.ResponseHeadersToAdd = append(envoyRoute.ResponseHeadersToAdd, &corev3.HeaderValueOption{
		Header:       &corev3.HeaderValue{Key: name, Value: literal},
		AppendAction: corev3.HeaderValueOption_OVERWRITE_IF_EXISTS_OR_ADD,
	})
}
