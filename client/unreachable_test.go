package client

import (
	"errors"
	"io"
	"net/http"
	"net/url"
	"strings"
	"testing"
)

func TestRequestErrorMentionsTheHTTPProxyUnlessTheResponseCameFromTheAPI(t *testing.T) {
	at := func(proxy string) func(*http.Request) (*url.URL, error) {
		return http.ProxyURL(&url.URL{Scheme: "http", Host: strings.TrimPrefix(proxy, "http://")})
	}
	for _, tt := range []struct {
		status      int
		media, body string
		named       bool
	}{
		{503, "text/html", "<h1>Service Unavailable</h1>", true},
		{403, "text/html", "<h1>Forbidden</h1>", true},
		{404, mediaJSON, `{"error":"no such host"}`, true},
		{200, "text/html", "log in", true},
		{404, mediaProblem, `{"type":"about:blank","detail":"no service has this name"}`, false},
	} {
		asked := ""
		proxy := serve(t, func(w http.ResponseWriter, r *http.Request) {
			asked = r.URL.Host
			w.Header().Set("Content-Type", tt.media)
			w.WriteHeader(tt.status)
			_, _ = io.WriteString(w, tt.body)
		})
		c := newClient(t, "eds.test")
		c.proxy = at(proxy)
		for what, err := range map[string]error{
			"read": func() error { _, err := c.Service(t.Context(), "s"); return err }(),
			"ping": c.Ping(t.Context()),
			"stream": func() error {
				_, err := (&streamCursor{}).readStream(t.Context(), c, c.servers[0], Listener{})
				return err
			}(),
		} {
			if err == nil || asked != "eds.test:8080" || strings.Contains(err.Error(), "the proxy "+proxy) != tt.named || strings.Contains(err.Error(), "add eds.test to no_proxy") != tt.named {
				t.Errorf("%d %s, %s: got %v, want a hint about the proxy only for a non-API response",
					tt.status, tt.media, what, err)
			}
		}
	}
	c := newClient(t, "eds.test")
	c.proxy = at(closedAddr(t))
	if err := c.Ping(t.Context()); !errors.Is(err, ErrUnreachable) || !strings.Contains(err.Error(), "no_proxy") {
		t.Errorf("with an unreachable proxy: got %v, want ErrUnreachable with a hint about no_proxy", err)
	}
}
