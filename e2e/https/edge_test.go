package https

import (
	"bufio"
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/chromedp/chromedp"

	"github.com/rollcall-fleet/rollcall/e2e/browser"
	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/envoy"
	"github.com/rollcall-fleet/rollcall/internal/certs"
	"github.com/rollcall-fleet/rollcall/internal/testutil/prereq"
)

// requestViaProxyProtocol asks as a load balancer does for a caller at 192.0.2.7, by the PROXY protocol. It returns the status and the body.
func requestViaProxyProtocol(ctx context.Context, c *harness.HTTPS, config *tls.Config, request string) (string, error) {
	raw, err := c.Dial(ctx, "", "")
	if err != nil {
		return "", err
	}
	defer raw.Close()
	defer context.AfterFunc(ctx, func() { _ = raw.Close() })()
	fmt.Fprint(raw, "PROXY TCP4 192.0.2.7 192.0.2.1 50000 443\r\n")
	conn := tls.Client(raw, config)
	if _, err := io.WriteString(conn, request+"\r\n\r\n"); err != nil {
		return "", err
	}
	resp, err := http.ReadResponse(bufio.NewReader(conn), nil)
	if err != nil {
		return "", err
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	return fmt.Sprint(resp.StatusCode, " ", string(body)), err
}

func TestEdgeServesHostsOfItsCertificatesAndNamesTheCaller(t *testing.T) {
	harness.Parallel(t)
	h := harness.New(t)
	c := h.NewHTTPS()
	c.Issue("shop.example.test")
	c.Issue("*.apps.example.test")
	h.AddEDS()
	edge := h.AddDynamicEnvoy(envoy.DeltaADS, "--tls-dir", c.LiveDir(), "--proxy-protocol", "--grpc-web", "--access-log")
	service := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", r.Header.Get("Content-Type"))
		if r.URL.Path == "/private" {
			w.WriteHeader(http.StatusForbidden)
		}
		fmt.Fprint(w, r.Header.Get("X-Forwarded-For"), " ", r.Header.Get("X-Forwarded-Proto"), " ", r.Header.Get("Content-Type"))
	}))
	t.Cleanup(service.Close)
	h.StartRollcall(t.TempDir(), "register", "--service", "inside", "--address", strings.TrimPrefix(service.URL, "http://"), "--health", "tcp",
		"--route", "shop.example.test", "--route", "wiki.apps.example.test", "--join", h.Addresses.Gossip, "--fleet", h.Pool)
	const get, shop, wiki = "GET / HTTP/1.1\r\nHost: ", "shop.example.test", "wiki.apps.example.test"
	named := func(name string) *tls.Config {
		return &tls.Config{ServerName: name, RootCAs: c.Trusted, InsecureSkipVerify: name == ""}
	}
	h.Eventually("the service", func(ctx context.Context) error {
		got, err := requestViaProxyProtocol(ctx, c, named(shop), get+shop)
		if err == nil && !strings.HasPrefix(got, "200") {
			err = fmt.Errorf("it answers %q", got)
		}
		return err
	})
	for _, tt := range []struct{ name, request, want string }{
		{shop, get + "SHOP.example.test:443\r\nX-Forwarded-For: 192.0.2.99\r\nX-Forwarded-Proto: http", "200 192.0.2.7 https"},
		{wiki, get + wiki + ":443", "200"},
		{"", get + shop, "200"},
		{"", get + wiki, "200"},
		{"", get + "192.0.2.1", "404"},
		{shop, "GET /private HTTP/1.1\r\nHost: " + shop, "403"},
		{shop, "POST /a.B/C HTTP/1.1\r\nContent-Length: 0\r\nContent-Type: application/grpc-web+proto\r\nHost: " + shop, "200 192.0.2.7 https application/grpc-web+proto"},
		{shop, get + shop + strings.Repeat("\r\nA: b", 401), "431"},
		{shop, get + wiki, "421"},
		{shop, get + "inside", "421"},
		{"", get + "inside", "421"},
		{wiki, get + "inside:.apps.example.test", "4"},
	} {
		if got, err := requestViaProxyProtocol(harness.Context(t), c, named(tt.name), tt.request); err != nil || !strings.HasPrefix(got, tt.want) {
			t.Errorf("%.80q at %q: %q, %v, want %q", tt.request, tt.name, got, err, tt.want)
		}
	}
	for version, takes := range map[uint16]bool{tls.VersionTLS11: false, tls.VersionTLS12: true, tls.VersionTLS13: true} {
		config := named(shop)
		config.MinVersion, config.MaxVersion = version, version
		if _, err := requestViaProxyProtocol(harness.Context(t), c, config, get+shop); (err == nil) != takes {
			t.Errorf("%s: %v", tls.VersionName(version), err)
		}
	}
	h.AwaitLogLine(edge, "192.0.2.7 GET https://shop.example.test/private HTTP/1.1 403")
}

// problemsOfEnvoys waits until rollcall status has a line with each of these texts, and no other one about an Envoy.
func problemsOfEnvoys(h *harness.Fleet, want ...string) {
	h.T.Helper()
	h.Eventually("the problems of certificates", func(context.Context) error {
		_, said := harness.Rollcall(h.T, "status", "--server", h.Addresses.HTTP)
		if strings.Count(said, "Envoy at ") != len(want) || slices.ContainsFunc(want, func(text string) bool { return !strings.Contains(said, text) }) {
			return fmt.Errorf("want %q in\n%s", want, said)
		}
		return nil
	})
}

func TestProblemsOfCertificatesAreInStatusAndOnThePage(t *testing.T) {
	harness.Parallel(t)
	h := harness.New(t)
	c := h.NewHTTPS()
	c.Issue("shop.example.test")
	chain, key, err := c.Authority.Issue(certs.Leaf{Hosts: []string{"old.example.test"}, Validity: -1})
	must.NoError(t, err)
	for name, content := range map[string][]byte{"old.crt": chain, "old.key": key, "broken.crt": []byte("<b>"), "broken.key": key} {
		must.NoError(t, os.WriteFile(filepath.Join(c.LiveDir(), name), content, 0o600))
	}
	h.AddEDS()
	h.AddUpstream("--service", "cart", "--route", "cart.example.test")
	edge := h.AddDynamicEnvoy(envoy.DeltaADS, "--tls-dir", c.LiveDir(), "--server", h.Addresses.HTTP)
	const ended, broken, lacking = "old.crt: it expired on", "broken.crt: it cannot be used", "cart.example.test: the host has a route but no certificate"
	problemsOfEnvoys(h, ended, broken, lacking)

	prereq.Browser(t)
	page, stop, err := browser.Open(harness.ContextFor(t, 3*harness.Timeout))
	must.NoError(t, err)
	t.Cleanup(stop)
	must.NoError(t, page.Do(chromedp.Navigate("http://"+h.Addresses.HTTP+"/")))
	h.Eventually("the page", func(context.Context) error {
		shown, err := browser.Eval[string](page, "document.body.innerText")
		if err == nil && !(strings.Contains(shown, ended) && strings.Contains(shown, broken) && strings.Contains(shown, lacking)) {
			err = fmt.Errorf("it has %s", shown)
		}
		return err
	})

	c.Issue("cart.example.test")
	problemsOfEnvoys(h, ended, broken)
	must.NoError(t, edge.Stop(harness.Context(t)))
	if _, said := harness.Rollcall(t, "status", "--server", h.Addresses.HTTP); strings.Contains(said, ended) {
		t.Errorf("of an Envoy that was stopped: %s", said)
	}
}

func TestPortThatIsTakenBeforeTheFirstCertificateIsNamed(t *testing.T) {
	harness.Parallel(t)
	h := harness.New(t)
	c := h.NewHTTPS()
	h.AddEDS()
	edge := h.AddDynamicEnvoy(envoy.DeltaADS, "--tls-dir", c.LiveDir(), "--server", h.Addresses.HTTP)
	problemsOfEnvoys(h, "no such file or directory")
	h.AwaitLogLine(edge, "once --tls-dir has a certificate")
	other := must.Get(net.Listen("tcp", h.Addresses.Listener))(t)
	defer other.Close()
	c.Issue("shop.example.test")
	problemsOfEnvoys(h, "is in use by another process")
}

// tidies removes what is older than a millisecond from a temporary folder, as systemd does after days.
func tidies(t *testing.T, dir string) {
	t.Helper()
	tidy := exec.CommandContext(t.Context(), "systemd-tmpfiles", "--clean", "-")
	tidy.Stdin = strings.NewReader("d " + dir + " - - - 1ms\n")
	if out, err := tidy.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
}

func TestRenewalArrivesAfterTemporaryFilesWereTidied(t *testing.T) {
	harness.Parallel(t)
	h := harness.New(t)
	c, temp := h.NewHTTPS(), t.TempDir()
	c.Issue("shop.example.test")
	h.AddEDS()
	harness.Terminal(t, t.TempDir(), fmt.Sprintf("env TMPDIR=%s ENVOY=%s rollcall envoy run --dynamic --eds %s --listen %s --admin %s --tls-dir %s",
		temp, harness.EnvoyPath, h.Addresses.XDS, h.Addresses.Listener, h.Addresses.Admin, c.LiveDir()))
	before := c.AwaitCertificate("shop.example.test", "shop.example.test", nil)
	tidies(t, temp)
	c.Issue("shop.example.test")
	c.AwaitCertificate("shop.example.test", "shop.example.test", before)
}
