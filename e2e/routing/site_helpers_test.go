package routing

import (
	"context"
	"crypto/tls"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/docs"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/envoy"
)

// site is the service shop at https://example.org, with an EDS server and an Envoy.
type site struct {
	*harness.HTTPS
	app    string       // The application's address.
	client *http.Client // Speaks HTTP/2. It neither follows redirects nor decompresses.
}

// forEachEnvoyVersion runs a test with the oldest and the newest supported Envoy. The site's Envoy is not started yet.
func forEachEnvoyVersion(t *testing.T, app func() http.Handler, test func(t *testing.T, s *site, version string)) {
	for version, path := range harness.SupportedEnvoys(t) {
		t.Run(version, func(t *testing.T) {
			harness.Parallel(t)
			h := harness.New(t)
			h.Options.Envoy = path
			test(t, newSite(h, app()), version)
		})
	}
}

func newSite(h *harness.Fleet, handler http.Handler) *site {
	h.T.Helper()
	app := httptest.NewServer(handler)
	h.T.Cleanup(func() { app.CloseClientConnections(); app.Close() })
	s := newSiteCaller(h)
	s.app = app.Listener.Addr().String()
	s.AddEDS()
	s.Request(http.StatusCreated, http.MethodPost, "/edsservice/shop", harness.WeightedHosts(map[string]int{s.app: 1}))
	s.runFromPage("rollcall route set example.org")
	return s
}

// newSiteCaller returns a site that has only its certificate and its client.
func newSiteCaller(h *harness.Fleet) *site {
	h.T.Helper()
	s := &site{HTTPS: h.NewHTTPS()}
	s.client = &http.Client{
		Timeout:       harness.Timeout,
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
		Transport: &http.Transport{
			DialContext: s.Dial, TLSClientConfig: &tls.Config{RootCAs: s.Trusted}, ForceAttemptHTTP2: true, DisableCompression: true,
		},
	}
	h.T.Cleanup(s.client.CloseIdleConnections)
	s.Issue("example.org", "*.example.org")
	return s
}

// startEnvoy starts rollcall envoy run, and waits until the site works.
func (s *site) startEnvoy() {
	s.T.Helper()
	process := s.AddDynamicEnvoy(envoy.DeltaADS, "--tls-dir", s.LiveDir())
	s.awaitStatus("https://example.org/", http.StatusOK)
	if log := process.Log(); strings.Contains(log, "Deprecated field") || strings.Contains(log, "Unknown field") {
		s.T.Errorf("Envoy warns about its listener:\n%s", log)
	}
}

// runFromPage runs the command of the page about routes that begins with prefix, and waits until Envoy has its result.
func (s *site) runFromPage(prefix string) {
	s.T.Helper()
	command := docs.Command(s.T, docs.RoutesPage, prefix) + " --wait --server " + s.Addresses.HTTP
	process := harness.Terminal(s.T, s.T.TempDir(), command)
	harness.AwaitExit(s.T, process, 0)
	docs.AssertNoWarning(s.T, command, process.Log())
}

// send sends a request. The headers alternate between names and values.
func (s *site) send(ctx context.Context, method, url string, headers ...string) (*http.Response, error) {
	req, err := http.NewRequestWithContext(ctx, method, url, http.NoBody)
	if err != nil {
		return nil, err
	}
	for pair := range slices.Chunk(headers, 2) {
		req.Header.Set(pair[0], pair[1])
	}
	return s.client.Do(req)
}

func (s *site) get(url string, headers ...string) harness.Response {
	s.T.Helper()
	return must.Get(harness.ReadResponse(s.send(s.T.Context(), http.MethodGet, url, headers...)))(s.T)
}

func (s *site) awaitStatus(url string, want int) (resp harness.Response) {
	s.T.Helper()
	s.Eventually(fmt.Sprintf("status %d for %s", want, url), func(ctx context.Context) (err error) {
		if resp, err = harness.ReadResponse(s.send(ctx, http.MethodGet, url)); err == nil && resp.StatusCode != want {
			err = fmt.Errorf("status %d, body %q", resp.StatusCode, resp.Text)
		}
		return err
	})
	return resp
}

// assertHeaders checks the values of some headers. Those of a repeated header are joined with " | ".
func assertHeaders(t *testing.T, what string, got http.Header, want map[string]string) {
	t.Helper()
	for name, value := range want {
		if values := strings.Join(got.Values(name), " | "); values != value {
			t.Errorf("%s: %s is %q, want %q", what, name, values, value)
		}
	}
}
