package e2e

import (
	"bufio"
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/chromedp/chromedp"

	"github.com/rollcall-fleet/rollcall/e2e/browser"
	"github.com/rollcall-fleet/rollcall/envoy"
	"github.com/rollcall-fleet/rollcall/internal/certs"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
	"github.com/rollcall-fleet/rollcall/internal/testutil/prereq"
)

const (
	httpsPage           = "docs/https.md"
	ownCertificatesPage = "docs/own-certificates.md"
)

func TestCommandsForHTTPSAreCovered(t *testing.T) {
	t.Parallel()
	const automatic = "TestLongAutomaticHTTPSWorksWithTwoEnvoys"
	const certbot = "TestLongCertbotGetsAndRenewsCertificatesThroughEnvoy"
	coveredByPrefix(t, httpsPage, map[string]string{
		"rollcall route": automatic, "rollcall eds": automatic, "rollcall invite": automatic, "rollcall certs": automatic,
		"rollcall envoy run --dynamic --https": automatic,
	})
	coveredByPrefix(t, ownCertificatesPage, map[string]string{
		"rollcall envoy run --dynamic --listen": certbot,
		"systemctl":                             certbot,
		"certbot":                               certbot,
		"runuser":                               "TestLongLegoGetsAndRenewsCertificatesThroughEnvoy",
		"openssl":                               "TestFirewallTableListsEveryPortThatAFleetUses",
	})
}

// callersOfHTTPS are clients of a fleet over HTTPS, with an authority for tests that issues certificates as certbot does.
type callersOfHTTPS struct {
	*harness
	authority *certs.CA
	trusted   *x509.CertPool
	dir       string // of certbot
	renewals  int
	connected atomic.Int32 // connections to Envoy
}

func (h *harness) https() *callersOfHTTPS {
	h.t.Helper()
	ca := mustFunc(certs.NewCA("authority for tests", 0))(h.t)
	c := &callersOfHTTPS{harness: h, authority: ca, trusted: x509.NewCertPool(), dir: h.t.TempDir()}
	c.trusted.AddCert(ca.Certificate())
	return c
}

func (c *callersOfHTTPS) live() string { return filepath.Join(c.dir, "live") }

// issue writes a certificate as certbot does: new files, and links that are replaced one after the other.
func (c *callersOfHTTPS) issue(hosts ...string) {
	c.t.Helper()
	chain, key, err := c.authority.Issue(certs.Leaf{Hosts: hosts})
	must(c.t, 0, err)
	c.renewals++
	name := strings.TrimPrefix(hosts[0], "*.")
	for _, folder := range []string{"archive", "live"} {
		must(c.t, 0, os.MkdirAll(filepath.Join(c.dir, folder, name), 0o700))
	}
	for file, content := range map[string][]byte{"fullchain": chain, "privkey": key} {
		numbered := fmt.Sprintf("%s%d.pem", file, c.renewals)
		must(c.t, 0, os.WriteFile(filepath.Join(c.dir, "archive", name, numbered), content, 0o600))
		link := filepath.Join(c.live(), name, file+".pem")
		if err := os.Remove(link); err != nil && !os.IsNotExist(err) {
			c.t.Fatal(err)
		}
		must(c.t, 0, os.Symlink(filepath.Join("..", "..", "archive", name, numbered), link))
	}
}

func (c *callersOfHTTPS) dial(ctx context.Context, _, _ string) (net.Conn, error) {
	c.connected.Add(1)
	return new(net.Dialer).DialContext(ctx, "tcp", c.Addresses.Listener)
}

// asks returns a client for a host, which keeps its connections.
func (c *callersOfHTTPS) asks(host string) *localfleet.Client {
	client := localfleet.NewSecureClient(host, true, c.trusted, c.dial)
	c.t.Cleanup(client.Close)
	return client
}

// shown returns the certificate that Envoy shows for a name.
func (c *callersOfHTTPS) shown(ctx context.Context, name string) (*x509.Certificate, error) {
	conn, err := (&tls.Dialer{Config: &tls.Config{RootCAs: c.trusted, ServerName: name}}).DialContext(ctx, "tcp", c.Addresses.Listener)
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	return conn.(*tls.Conn).ConnectionState().PeerCertificates[0], nil
}

// awaitCertificate waits until Envoy shows a certificate for these hosts that differs from another one.
func (c *callersOfHTTPS) awaitCertificate(name, host string, other *x509.Certificate) (is *x509.Certificate) {
	c.t.Helper()
	c.eventually("the certificate for "+name, func(ctx context.Context) (err error) {
		if is, err = c.shown(ctx, name); err == nil && (is.DNSNames[0] != host || (other != nil && is.Equal(other))) {
			err = fmt.Errorf("it is for %q", is.DNSNames)
		}
		return err
	})
	return is
}

// echo registers a service that echoes lines on a connection that it has upgraded, as a websocket is.
func (c *callersOfHTTPS) echo(host string) {
	c.t.Helper()
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		conn, buffered, err := http.NewResponseController(w).Hijack()
		if err != nil {
			return
		}
		defer conn.Close()
		fmt.Fprint(conn, "HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\r\n")
		_, _ = io.Copy(conn, buffered)
	}))
	c.t.Cleanup(server.CloseClientConnections)
	c.command(c.t.TempDir(), "register", "--service", "echo", "--address", strings.TrimPrefix(server.URL, "http://"), "--health", "tcp",
		"--route", host, "--join", c.Addresses.Gossip, "--fleet", c.Pool)
}

// line sends a line over an upgraded connection, and returns what comes back.
func line(t *testing.T, conn io.Writer, answers *bufio.Reader, text string) {
	t.Helper()
	_, err := fmt.Fprintln(conn, text)
	must(t, 0, err)
	if got := mustFunc(answers.ReadString('\n'))(t); got != text+"\n" {
		t.Errorf("%q came back as %q", text, got)
	}
}

func TestHTTPSForEachHostLosesNothingAtARenewal(t *testing.T) {
	t.Parallel()
	prereq.Program(t, "curl", "curl")
	h := newHarness(t)
	c := h.https()
	must(t, 0, os.Mkdir(c.live(), 0o700))
	h.eds()
	edge := h.dynamicEnvoy(envoy.DeltaADS, "--tls-dir", c.live())
	h.awaitLogLine(edge, "it has no certificate: want fullchain.pem with privkey.pem")

	shop := h.upstream("--service", "shop", "--route", "shop.example.test")
	h.upstream("--service", "cart", "--route", "cart.example.test")
	h.upstream("--service", "wiki", "--route", "wiki.apps.example.test")
	c.issue("shop.example.test", "www.shop.example.test")
	c.issue("cart.example.test")
	c.issue("*.apps.example.test")
	for host, name := range map[string]string{
		"shop.example.test": "shop.example.test", "cart.example.test": "cart.example.test", "wiki.apps.example.test": "*.apps.example.test",
	} {
		c.awaitCertificate(host, name, nil)
		c.eventually(host, func(ctx context.Context) error { return c.asks(host).Get(ctx).Failure() })
	}
	c.isFineForCurl("shop.example.test", shop.ID)

	c.echo("echo.apps.example.test")
	open := c.upgraded("echo.apps.example.test")
	answers := bufio.NewReader(open)
	before := c.awaitCertificate("shop.example.test", "shop.example.test", nil)
	client := c.asks("shop.example.test")
	must(t, 0, client.Get(testContext(t, waitTimeout)).Failure())
	connected := c.connected.Load()
	load := localfleet.StartLoad(testContext(t, 3*waitTimeout), client, 100)

	c.issue("shop.example.test", "www.shop.example.test")
	c.issue("*.apps.example.test")
	c.issue("new.example.test")
	c.awaitCertificate("new.example.test", "new.example.test", nil)
	c.awaitCertificate("shop.example.test", "shop.example.test", before)
	line(t, open, answers, "after the renewal")
	h.awaitEnoughRequests(load)
	if n := c.connected.Load() - connected; n != 0 {
		t.Errorf("%d new connections: the renewal ended one", n)
	}

	second := h.upstream("--service", "shop", "--route", "shop.example.test")
	c.eventually("the second upstream", func(ctx context.Context) error { return client.ExpectIDs(ctx, shop.ID, second.ID) })
	must(t, 0, shop.Stop(testContext(t, waitTimeout)))
	third := h.upstream("--service", "shop", "--route", "shop.example.test")
	c.eventually("the third upstream", func(ctx context.Context) error { return client.ExpectIDs(ctx, second.ID, third.ID) })
	second.Kill()
	c.eventually("the third upstream alone", func(ctx context.Context) error { return client.ExpectIDs(ctx, third.ID) })
	h.assertNoFailures(load)
}

// isFineForCurl asks as people do who try it out.
func (c *callersOfHTTPS) isFineForCurl(host, id string) {
	c.t.Helper()
	authority := filepath.Join(c.dir, "ca.pem")
	must(c.t, 0, os.WriteFile(authority, c.authority.PEM, 0o600))
	_, port, _ := net.SplitHostPort(c.Addresses.Listener)
	for _, version := range []string{"--http1.1", "--http2"} {
		out, err := exec.CommandContext(testContext(c.t, waitTimeout), "curl", "-sS", "--fail", version, "--cacert", authority, "--resolve", host+":"+port+":127.0.0.1",
			"https://"+host+":"+port+"/").CombinedOutput()
		if err != nil || string(out) != id {
			c.t.Errorf("curl %s: %v: %s", version, err, out)
		}
	}
}

// upgraded opens a connection as a websocket has it.
func (c *callersOfHTTPS) upgraded(host string) (conn net.Conn) {
	c.t.Helper()
	c.eventually("a websocket", func(ctx context.Context) (err error) {
		conn, err = (&tls.Dialer{Config: &tls.Config{RootCAs: c.trusted, ServerName: host}}).DialContext(ctx, "tcp", c.Addresses.Listener)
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
	c.t.Cleanup(func() { _ = conn.Close() })
	return conn
}

func TestCallersByHTTPAreSentToHTTPS(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	c := h.https()
	c.issue("shop.example.test")
	certbot := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { fmt.Fprint(w, "answer to "+r.URL.Path) }))
	t.Cleanup(certbot.Close)
	h.eds()
	plain := localfleet.LoopbackAddr(mustFunc(localfleet.FreePort())(t))
	edge := h.dynamicEnvoy(envoy.DeltaADS, "--tls-dir", c.live(), "--redirect", plain, "--acme", strings.TrimPrefix(certbot.URL, "http://"), "--hsts", "365d")
	c.awaitCertificate("shop.example.test", "shop.example.test", nil)
	_, port, _ := net.SplitHostPort(h.Addresses.Listener)
	for host, want := range map[string]string{"shop.example.test": "https://shop.example.test/a?b=c", "shop.example.test:8080": "https://shop.example.test:" + port + "/a?b=c"} {
		req := mustFunc(http.NewRequestWithContext(testContext(t, waitTimeout), http.MethodPost, "http://"+plain+"/a?b=c", http.NoBody))(t)
		req.Host = host
		resp := mustFunc(http.DefaultTransport.RoundTrip(req))(t)
		_ = resp.Body.Close()
		if got := resp.Header.Get("Location"); resp.StatusCode != http.StatusPermanentRedirect || got != want {
			t.Errorf("%s: %d to %q, want %q", host, resp.StatusCode, got, want)
		}
	}
	client := localfleet.NewClient(plain, false)
	if a := client.WithPath("/.well-known/acme-challenge/x").Get(testContext(t, waitTimeout)); a.Body != "answer to /.well-known/acme-challenge/x" {
		t.Errorf("the challenge is answered with %d %q, error %v", a.Status, a.Body, a.Err)
	}
	if a := c.asks("shop.example.test").Get(testContext(t, waitTimeout)); a.Header.Get("Strict-Transport-Security") != "max-age=31536000" || a.Header.Get("Server") != "" {
		t.Errorf("headers %v, error %v", a.Header, a.Err)
	}
	h.upstream("--service", "cart", "--route", "cart.example.test")
	h.awaitLogLine(edge, "no certificate", "[cart.example.test]")
}

func TestBrowserTrustsHTTPS(t *testing.T) {
	t.Parallel()
	prereq.Browser(t)
	prereq.Program(t, "certutil", "libnss3-tools")
	h := newHarness(t)
	c := h.https()
	c.issue("*.example.test")
	h.eds()
	h.dynamicEnvoy(envoy.DeltaADS, "--tls-dir", c.live())
	shop := h.upstream("--service", "shop", "--route", "shop.example.test")
	c.eventually("the shop", func(ctx context.Context) error { return c.asks("shop.example.test").Get(ctx).Failure() })

	home, authority := t.TempDir(), filepath.Join(c.dir, "ca.pem")
	must(t, 0, os.WriteFile(authority, c.authority.PEM, 0o600))
	trusted := filepath.Join(home, ".pki", "nssdb")
	must(t, 0, os.MkdirAll(trusted, 0o700))
	for _, args := range [][]string{{"-N", "--empty-password"}, {"-A", "-t", "C,,", "-n", "tests", "-i", authority}} {
		if out, err := exec.CommandContext(t.Context(), "certutil", append([]string{"-d", "sql:" + trusted}, args...)...).CombinedOutput(); err != nil {
			t.Fatalf("certutil, of Debian's package libnss3-tools: %v: %s", err, out)
		}
	}
	page, stop, err := browser.Open(testContext(t, 3*waitTimeout), chromedp.Env("HOME="+home), chromedp.Flag("host-resolver-rules", "MAP *.example.test 127.0.0.1"))
	must(t, 0, err)
	t.Cleanup(stop)
	_, port, _ := net.SplitHostPort(h.Addresses.Listener)
	must(t, 0, page.Do(chromedp.Navigate("https://shop.example.test:"+port+"/")))
	got := mustFunc(browser.Eval[[]string](page, `[document.body.innerText.trim(), String(isSecureContext), performance.getEntriesByType('navigation')[0].nextHopProtocol]`))(t)
	if strings.Join(got, " ") != shop.ID+" true h2" {
		t.Errorf("the page has %q", got)
	}
}
