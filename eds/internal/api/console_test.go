package api

import (
	"net/http"
	"regexp"
	"strings"
	"testing"
)

func TestWebPagesAreServedWithEveryAssetTheyReference(t *testing.T) {
	r := newRig(t)
	for path, least := range map[string]int{"/": 3, "/api": 4} {
		page := r.must(200, "GET", path, "")
		if ct := page.header.Get("Content-Type"); ct != "text/html; charset=utf-8" {
			t.Errorf("%s: the content type is %q, want HTML in UTF-8", path, ct)
		}
		if csp := page.header.Get("Content-Security-Policy"); !strings.HasPrefix(csp, "default-src 'none'") {
			t.Errorf("%s: the content security policy is %q, want default-src 'none' first", path, csp)
		}
		links := regexp.MustCompile(`(?:src|href)="([^"]*)"`).FindAllStringSubmatch(page.body, -1)
		if len(links) < least {
			t.Fatalf("%s: the page has only %d links", path, len(links))
		}
		for _, link := range links {
			if strings.HasPrefix(link[1], "/") {
				t.Errorf("%s is not relative: a proxy may put the page below a prefix", link[1])
			}
			if got := r.must(200, "GET", "/"+strings.TrimPrefix(link[1], "./"), ""); len(got.body) < 100 {
				t.Errorf("%s has %d bytes, want at least 100", link[1], len(got.body))
			}
		}
	}
	if !strings.Contains(r.must(200, "GET", "/api/start.js", "").body, "'openapi.yaml'") {
		t.Error("the API page does not load openapi.yaml")
	}
	for _, path := range []string{"/console/nothing.js", "/console/", "/console/../go.mod", "/api/nothing.js"} {
		r.must(404, "GET", path, "")
	}
}

func TestResponsesForbidCachingAndContentSniffing(t *testing.T) {
	r := newRig(t)
	for _, path := range []string{"/", "/edsservice", "/edsservice/myservice", "/edsservice/unknown", "/members", "/clients", "/nothing", "/healthz"} {
		got := r.do("GET", path, "")
		if got.header.Get("Cache-Control") != "no-store" || got.header.Get("X-Content-Type-Options") != "nosniff" {
			t.Errorf("%s: the headers are %v, want no-store and nosniff", path, got.header)
		}
	}
}

func TestHeadReturnsTheStatusOfGetWithoutABody(t *testing.T) {
	r := newRig(t)
	for path, status := range map[string]int{"/": 200, "/edsservice/myservice": 200, "/edsservice/unknown": 404, "/readyz": 200} {
		if got := r.must(status, http.MethodHead, path, ""); got.body != "" {
			t.Errorf("HEAD %s has the body %q, want none", path, got.body)
		}
	}
}
