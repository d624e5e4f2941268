package routing

import (
	"net/http"
	"testing"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
)

func TestOtherHostsRedirectToTheCanonicalHost(t *testing.T) {
	harness.Parallel(t)
	forEachEnvoyVersion(t, appWithOwnHeaders, func(t *testing.T, s *site, _ string) {
		s.startEnvoy()
		s.runFromPage("rollcall route set www.example.org")
		s.Rollcall("route", "set", "*.example.org", "shop")

		s.AwaitWords("warning: www.example.org is not redirected", "set", "shop", "--canonical-host", "exmaple.org", "--wait")
		s.awaitStatus("https://www.example.org/", http.StatusOK)
		s.AwaitWords("not redirected, because the canonical host exmaple.org has no public route to the same service", "routes")

		s.Rollcall("set", "shop", "--headers", "X-Site: shop", "--headers", "Cache-Control: max-age=31536000")
		s.runFromPage("rollcall set shop --canonical-host")
		const target = "https://example.org/a%2Fb?x=%20"
		for _, url := range []string{"https://www.example.org/a%2Fb?x=%20", "https://www.example.org:443/a%2Fb?x=%20"} {
			resp := must.Get(harness.ReadResponse(s.send(t.Context(), http.MethodPost, url)))(t)
			if resp.StatusCode != http.StatusPermanentRedirect {
				t.Errorf("%s: the status is %d", url, resp.StatusCode)
			}
			assertHeaders(t, url, resp.Header, map[string]string{"Location": target, "Cache-Control": "max-age=3600", "X-Site": "shop"})
		}
		if resp := s.get(target); resp.StatusCode != http.StatusOK || resp.Text != "/a%2Fb?x=%20" {
			t.Errorf("the canonical host responds with %d, %q", resp.StatusCode, resp.Text)
		}
		if resp := s.get("https://ann.example.org/"); resp.StatusCode != http.StatusOK {
			t.Errorf("a host below the wildcard responds with %d", resp.StatusCode)
		}

		s.Rollcall("route", "rm", "example.org", "--yes", "--wait")
		s.awaitStatus("https://www.example.org/", http.StatusOK)
	})
}
