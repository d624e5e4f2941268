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
	"strings"
	"testing"

	"github.com/chromedp/chromedp"

	"github.com/rollcall-fleet/rollcall/e2e/browser"
	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/docs"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/e2e/harness/testfleet"
	"github.com/rollcall-fleet/rollcall/envoy"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
	"github.com/rollcall-fleet/rollcall/internal/testutil/prereq"
)

func TestCommandsForHTTPSAreCovered(t *testing.T) {
	harness.Parallel(t)
	const automatic = "TestLongAutomaticHTTPSWorksWithTwoEnvoys"
	const certbot = "TestReleaseCertbotGetsAndRenewsCertificatesThroughEnvoy"
	docs.AssertCoveredByPrefix(t, docs.HTTPSPage, map[string]string{
		"rollcall route": automatic, "rollcall eds": automatic, "rollcall invite": automatic, "rollcall certs": automatic,
		"rollcall envoy run --dynamic --https": automatic,

		"rollcall envoy run --dynamic --listen": certbot,
		"systemctl":                             certbot,
		"certbot":                               certbot,
		"runuser":                               "TestReleaseLegoGetsAndRenewsCertificatesThroughEnvoy",
		"openssl":                               "TestFirewallTableListsEveryPortThatAFleetUses",
	})
}

// addEchoService registers a service that echoes lines on a connection that it has upgraded, as a websocket is.
func addEchoService(c *harness.HTTPS, host string) {
	c.T.Helper()
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		conn, buffered, err := http.NewResponseController(w).Hijack()
		if err != nil {
			return
		}
		defer conn.Close()
		fmt.Fprint(conn, "HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\r\n")
		_, _ = io.Copy(conn, buffered)
	}))
	c.T.Cleanup(server.CloseClientConnections)
	c.StartRollcall(c.T.TempDir(), "register", "--service", "echo", "--address", strings.TrimPrefix(server.URL, "http://"), "--health", "tcp",
		"--route", host, "--join", c.Addresses.Gossip, "--fleet", c.Pool)
}

// line sends a line over an upgraded connection, and returns what comes back.
func line(t *testing.T, conn io.Writer, answers *bufio.Reader, text string) {
	t.Helper()
	_, err := fmt.Fprintln(conn, text)
	must.NoError(t, err)
	if got := must.Get(answers.ReadString('\n'))(t); got != text+"\n" {
		t.Errorf("%q came back as %q", text, got)
	}
}

func TestHTTPSForEachHostLosesNothingAtARenewal(t *testing.T) {
	harness.Parallel(t)
	prereq.Program(t, "curl", "curl")
	h := harness.New(t)
	c := h.NewHTTPS()
	must.NoError(t, os.Mkdir(c.LiveDir(), 0o700))
	h.AddEDS()
	edge := h.AddDynamicEnvoy(envoy.DeltaADS, "--tls-dir", c.LiveDir())
	h.AwaitLogLine(edge, "it has no certificate: want fullchain.pem with privkey.pem")

	shop := h.AddUpstream("--service", "shop", "--route", "shop.example.test")
	h.AddUpstream("--service", "cart", "--route", "cart.example.test")
	h.AddUpstream("--service", "wiki", "--route", "wiki.apps.example.test")
	c.Issue("shop.example.test", "www.shop.example.test")
	c.Issue("cart.example.test")
	c.Issue("*.apps.example.test")
	for host, name := range map[string]string{
		"shop.example.test": "shop.example.test", "cart.example.test": "cart.example.test", "wiki.apps.example.test": "*.apps.example.test",
	} {
		c.AwaitCertificate(host, name, nil)
		c.Eventually(host, func(ctx context.Context) error { return c.Caller(host).Get(ctx).Failure() })
	}
	isFineForCurl(c, "shop.example.test", shop.ID)

	addEchoService(c, "echo.apps.example.test")
	open := openUpgraded(c, "echo.apps.example.test")
	answers := bufio.NewReader(open)
	before := c.AwaitCertificate("shop.example.test", "shop.example.test", nil)
	client := c.Caller("shop.example.test")
	must.NoError(t, client.Get(harness.Context(t)).Failure())
	connected := c.Connected.Load()
	load := localfleet.StartLoad(harness.ContextFor(t, 3*harness.Timeout), client, 100)

	c.Issue("shop.example.test", "www.shop.example.test")
	c.Issue("*.apps.example.test")
	c.Issue("new.example.test")
	c.AwaitCertificate("new.example.test", "new.example.test", nil)
	c.AwaitCertificate("shop.example.test", "shop.example.test", before)
	line(t, open, answers, "after the renewal")
	h.AwaitEnoughRequests(load)
	if n := c.Connected.Load() - connected; n != 0 {
		t.Errorf("%d new connections: the renewal ended one", n)
	}

	second := h.AddUpstream("--service", "shop", "--route", "shop.example.test")
	c.Eventually("the second upstream", func(ctx context.Context) error { return client.ExpectIDs(ctx, shop.ID, second.ID) })
	must.NoError(t, shop.Stop(harness.Context(t)))
	third := h.AddUpstream("--service", "shop", "--route", "shop.example.test")
	c.Eventually("the third upstream", func(ctx context.Context) error { return client.ExpectIDs(ctx, second.ID, third.ID) })
	second.Kill()
	c.Eventually("the third upstream alone", func(ctx context.Context) error { return client.ExpectIDs(ctx, third.ID) })
	h.AssertNoFailures(load)
}

// isFineForCurl asks as people do who try it out.
func isFineForCurl(c *harness.HTTPS, host, id string) {
	c.T.Helper()
	authority := filepath.Join(c.CertbotDir, "ca.pem")
	must.NoError(c.T, os.WriteFile(authority, c.Authority.PEM, 0o600))
	_, port, _ := net.SplitHostPort(c.Addresses.Listener)
	for _, version := range []string{"--http1.1", "--http2"} {
		out, err := exec.CommandContext(harness.Context(c.T), "curl", "-sS", "--fail", version, "--cacert", authority, "--resolve", host+":"+port+":127.0.0.1",
			"https://"+host+":"+port+"/").CombinedOutput()
		if err != nil || string(out) != id+"\n" {
			c.T.Errorf("curl %s: %v: %s", version, err, out)
		}
	}
}

// openUpgraded opens a connection as a websocket has it.
func openUpgraded(c *harness.HTTPS, host string) (conn net.Conn) {
	c.T.Helper()
	c.Eventually("a websocket", func(ctx context.Context) (err error) {
		conn, err = (&tls.Dialer{Config: &tls.Config{RootCAs: c.Trusted, ServerName: host}}).DialContext(ctx, "tcp", c.Addresses.Listener)
		if err != nil {
			return err
		}
		fmt.Fprintf(conn, "GET / HTTP/1.1\r\nHost: %s\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\r\n", host)
		resp, err := http.ReadResponse(bufio.NewReader(conn), nil)
		if err == nil && resp.StatusCode != http.StatusSwitchingProtocols {
			err = fmt.Errorf("status %d", resp.StatusCode)
		}
		if err != nil {
			_ = conn.Close()
		}
		return err
	})
	c.T.Cleanup(func() { _ = conn.Close() })
	return conn
}

func TestHTTPRequestsAreRedirectedToHTTPS(t *testing.T) {
	harness.Parallel(t)
	h := harness.New(t)
	c := h.NewHTTPS()
	c.Issue("shop.example.test")
	certbot := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { fmt.Fprint(w, "answer to "+r.URL.Path) }))
	t.Cleanup(certbot.Close)
	h.AddEDS()
	plain := localfleet.LoopbackAddr(harness.FreePort(t))
	edge := h.AddDynamicEnvoy(envoy.DeltaADS, "--tls-dir", c.LiveDir(), "--redirect", plain, "--acme", strings.TrimPrefix(certbot.URL, "http://"), "--hsts", "365d")
	c.AwaitCertificate("shop.example.test", "shop.example.test", nil)
	_, port, _ := net.SplitHostPort(h.Addresses.Listener)
	for host, want := range map[string]string{"shop.example.test": "https://shop.example.test/a?b=c", "shop.example.test:8080": "https://shop.example.test:" + port + "/a?b=c"} {
		req := must.Get(http.NewRequestWithContext(harness.Context(t), http.MethodPost, "http://"+plain+"/a?b=c", http.NoBody))(t)
		req.Host = host
		resp := must.Get(http.DefaultTransport.RoundTrip(req))(t)
		_ = resp.Body.Close()
		if got := resp.Header.Get("Location"); resp.StatusCode != http.StatusPermanentRedirect || got != want {
			t.Errorf("%s: %d to %q, want %q", host, resp.StatusCode, got, want)
		}
	}
	client := testfleet.NewClient(plain, false)
	if a := client.WithPath("/.well-known/acme-challenge/x").Get(harness.Context(t)); a.Body != "answer to /.well-known/acme-challenge/x" {
		t.Errorf("the challenge is answered with %d %q, error %v", a.Status, a.Body, a.Err)
	}
	if a := c.Caller("shop.example.test").Get(harness.Context(t)); a.Header.Get("Strict-Transport-Security") != "max-age=31536000" || a.Header.Get("Server") != "" {
		t.Errorf("headers %v, error %v", a.Header, a.Err)
	}
	h.AddUpstream("--service", "cart", "--route", "cart.example.test")
	h.AwaitLogLine(edge, "no certificate", "[cart.example.test]")
}

func TestBrowserTrustsHTTPS(t *testing.T) {
	harness.Parallel(t)
	prereq.Browser(t)
	prereq.Program(t, "certutil", "libnss3-tools")
	h := harness.New(t)
	c := h.NewHTTPS()
	c.Issue("*.example.test")
	h.AddEDS()
	h.AddDynamicEnvoy(envoy.DeltaADS, "--tls-dir", c.LiveDir())
	shop := h.AddUpstream("--service", "shop", "--route", "shop.example.test")
	c.Eventually("the shop", func(ctx context.Context) error { return c.Caller("shop.example.test").Get(ctx).Failure() })

	home, authority := t.TempDir(), filepath.Join(c.CertbotDir, "ca.pem")
	must.NoError(t, os.WriteFile(authority, c.Authority.PEM, 0o600))
	trusted := filepath.Join(home, ".pki", "nssdb")
	must.NoError(t, os.MkdirAll(trusted, 0o700))
	for _, args := range [][]string{{"-N", "--empty-password"}, {"-A", "-t", "C,,", "-n", "tests", "-i", authority}} {
		if out, err := exec.CommandContext(t.Context(), "certutil", append([]string{"-d", "sql:" + trusted}, args...)...).CombinedOutput(); err != nil {
			t.Fatalf("certutil, of Debian's package libnss3-tools: %v: %s", err, out)
		}
	}
	page, stop, err := browser.Open(harness.ContextFor(t, 3*harness.Timeout), chromedp.Env("HOME="+home), browser.ResolveOnly("*.example.test"))
	must.NoError(t, err)
	t.Cleanup(stop)
	_, port, _ := net.SplitHostPort(h.Addresses.Listener)
	must.NoError(t, page.Do(chromedp.Navigate("https://shop.example.test:"+port+"/")))
	got := must.Get(browser.Eval[[]string](page, `[document.body.innerText.trim(), String(isSecureContext), performance.getEntriesByType('navigation')[0].nextHopProtocol]`))(t)
	if strings.Join(got, " ") != shop.ID+" true h2" {
		t.Errorf("the page has %q", got)
	}
}
