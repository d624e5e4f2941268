package routing

import (
	"net/http"
	"strings"
)

// intendedDifference is a way in which Envoy may differ from a direct call.
type intendedDifference struct {
	subject, text string // The cells of its row in docs/envoy.md.
	covers        func(difference) bool
}

// intendedDifferences is the only list of such differences. A test keeps the manual's table equal to it.
var intendedDifferences = []intendedDifference{
	{
		"Forwarding headers", "Envoy sets or removes them, as [described below](#forwarding-headers).",
		func(d difference) bool {
			isAlwaysSet := d.isAbout("request header X-Forwarded-For", "request header X-Forwarded-Proto")
			isDistrusted := d.isAbout("request header X-Forwarded-Host", "request header X-Real-Ip", "request header Forwarded")
			return isAlwaysSet || (isDistrusted && d.listener == httpsListener)
		},
	},
	{
		"`X-Request-Id`", "A request without one gets one. An HTTPS listener replaces it, unless it comes from a trusted proxy.",
		func(d difference) bool {
			mayBeSet := d.isAddition() || d.listener == httpsListener
			return d.isAbout("request header X-Request-Id") && mayBeSet && d.proxied != ""
		},
	},
	{
		"`X-Envoy-*` headers", "Envoy adds its own, and removes those with which a caller could control it.",
		func(d difference) bool { return strings.Contains(d.fact, " header X-Envoy-") },
	},
	{
		"`Server` and `Date`", "A plain listener sets `Server: envoy`. A response without a `Date` gets one.",
		func(d difference) bool {
			isServer := d.isAbout("response header Server") && d.listener != httpsListener
			return isServer || (d.isAbout("response header Date") && d.isAddition())
		},
	},
	{
		"The form of headers", "Names arrive in lower case, and repeated lists such as `Vary` are joined with commas. " +
			"A request without a body may get `Content-Length: 0`.",
		func(d difference) bool {
			isList := d.isAbout("response header Vary", "response header Cache-Control")
			isJoined := isList && d.proxied == strings.ReplaceAll(d.direct, `" "`, ",")
			isZeroLength := d.isAbout("request header Content-Length") && d.isAddition() && d.proxied == `["0"]`
			return d.isAbout("request spelling", "response spelling") || isJoined || isZeroLength
		},
	},
	{
		"Hop-by-hop headers", "`Connection`, `Keep-Alive` and `TE` are removed, except for `TE: trailers`.",
		func(d difference) bool {
			isHopByHop := d.isAbout("request header Connection", "request header Keep-Alive", "request header Te",
				"response header Connection", "response header Keep-Alive")
			return isHopByHop && d.isRemoval() && d.direct != `["trailers"]`
		},
	},
	{
		"Host and path", "Envoy removes a trailing dot from the host. It resolves `.` and `..`, so `/api/../admin` is " +
			"routed and passed on as `/admin`, and decodes needless escapes such as `%7E`. `//` and `%2F` stay.",
		func(d difference) bool {
			normalized := map[string]string{"/a/../b": "/b", "/a/./b": "/a/b", "/%7Euser": "/~user"}
			isNormalized := d.isAbout("request target") && d.proxied == normalized[d.direct]
			return isNormalized || (d.isAbout("request host") && d.proxied+"." == d.direct)
		},
	},
	{
		"Methods", "Over HTTP/1.1, a method that Envoy does not know, such as Vault's `LIST`, gets 400.",
		func(d difference) bool {
			return d.request == "LIST" && !d.callerHTTP2 && d.isRefusal(http.StatusBadRequest)
		},
	},
	{
		"1xx responses", "Envoy answers `Expect: 100-continue` itself, so a caller starts an upload that the application " +
			"may refuse. boto3 then reports a broken connection instead of a 403. `103 Early Hints` is dropped.",
		func(d difference) bool {
			return d.isAbout("interim responses") || (d.isAbout("request header Expect") && d.isRemoval())
		},
	},
	{
		"Trailers", "They are passed on only if both the caller and the service use HTTP/2.",
		func(d difference) bool {
			isAllHTTP2 := d.callerHTTP2 && d.serviceHTTP2
			return strings.Contains(d.fact, " trailer ") && d.isRemoval() && !isAllHTTP2
		},
	},
	{
		"Upgrades", "Envoy ignores an offer of TLS or `h2c`. Any other upgrade except WebSocket, such as `SPDY/3.1`, gets " +
			"501. A WebSocket to an `h2` service gets 502 or 503, unless the service supports RFC 8441.",
		func(d difference) bool {
			switch d.request {
			case "an offer of TLS", "an offer of h2c":
				return d.isAbout("request header Upgrade") && d.isRemoval()
			case "another upgrade":
				return d.isRefusal(http.StatusNotImplemented)
			case "a WebSocket", "a refused WebSocket":
				return d.serviceHTTP2 && (d.isRefusal(http.StatusBadGateway) || d.isRefusal(http.StatusServiceUnavailable))
			default:
				return false
			}
		},
	},
	{
		"Malformed responses", "A response with two `Content-Length` headers or a space in a header's name, or a 204 with " +
			"`Transfer-Encoding`, becomes 502.",
		func(d difference) bool {
			return strings.HasPrefix(d.request, "malformed: ") && d.isRefusal(http.StatusBadGateway)
		},
	},
}
