package userinput

import (
	"strconv"
	"strings"
	"testing"
)

func TestSeveralHeadersOnOneLineGetAWarning(t *testing.T) {
	for _, c := range []struct{ headers, second string }{
		{"X-Frame-Options: DENY, X-Content-Type-Options: nosniff", "X-Content-Type-Options"},
		{"X-Frame-Options: DENY;X-XSS-Protection:0", "X-XSS-Protection"},
		{"X-Frame-Options: DENY Referrer-Policy: no-referrer\n", "Referrer-Policy"},
		{"X-Frame-Options:DENY||team:shop", "team"},
		{"X-Frame-Options: DENY || Team: shop", "Team"},
		{`X-Frame-Options: DENY\nTeam: shop`, "Team"},
		{"x-frame-options: deny, referrer-policy: no-referrer", "referrer-policy"},
		{"Vary: Origin,Access-Control-Allow-Origin:*", "Access-Control-Allow-Origin"},
		{"Server: X-Powered-By:", "X-Powered-By"},
		{"X-Frame-Options: DENY, Server:", "Server"},
		{"Server:\nCache-Control: no-store, Surrogate-Key: shop", "Surrogate-Key"},
		{"Content-Security-Policy: img-src 'self' data: X-Frame-Options: DENY", "X-Frame-Options"},
		{`Link: </a.css>; rel="preload" Vary: Origin ETag: "1"`, "Vary"},
		{"X-Robots-Tag: noindex, X-Frame-Options: DENY", "X-Frame-Options"},
	} {
		if got := JoinedHeadersWarning(c.headers); !strings.HasPrefix(got, strconv.Quote(c.second)+" looks like a header") {
			t.Errorf("%q: got %q, want a warning about %s", c.headers, got, c.second)
		}
	}
}

func TestHeadersWithColonsOfTheirOwnGetNoWarning(t *testing.T) {
	for _, headers := range []string{
		"", "off", "Server:", "X-Frame-Options: DENY\r\n  X-Content-Type-Options: nosniff\n",
		"Content-Security-Policy: default-src 'self', img-src data: blob: https: https://cdn.example.org:8443",
		"Content-Security-Policy: script-src chrome-extension: moz-extension: 'sha256-Ab+c/D='; frame-src x-app://open",
		"Content-Security-Policy: connect-src server:8080 content-api:* my-host:443 ws://x-api:80 *.my-site.org:*",
		`Link: <https://example.org/a,X-B:c>; rel=preload, </b>; title="Next, Follow-Up: two"`,
		`Permissions-Policy: geolocation=(self "https://a.example:8443"), camera=()`,
		"Expires: Wed, 21 Oct 2026 07:28:00 GMT",
		"Sunset: Wednesday, 21-Oct-26 07:28:00 GMT",
		"X-Built: 2026-10-21T07:28:00+02:00",
		`Report-To: {"group": "csp", "Max-Age": 10, "note": "a \" b, X-Y: z\nServer: a"}`,
		`Alt-Svc: h3=":443"; ma=86400, h2="alt-host:443"`,
		"X-Robots-Tag: Googlebot-News: noindex, max-snippet: 20, max-image-preview:large, unavailable_after: 2026-10-21",
		"Access-Control-Allow-Headers: Content-Type, X-Requested-With",
		"Strict-Transport-Security: max-age=31536000; includeSubDomains; preload",
		"Via: 1.1 edge-proxy:8080 (Build-Id: 7)",
		"Refresh: 5; url=https://example.org/",
		"X-Contact: mailto:ops@example.org, urn:x-shop:1, [fd00::5]:80",
	} {
		if got := JoinedHeadersWarning(headers); got != "" {
			t.Errorf("%q: %s", headers, got)
		}
	}
}
