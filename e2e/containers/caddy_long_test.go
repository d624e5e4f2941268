package containers

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"net"
	"net/http"
	"os/exec"
	"strings"
	"testing"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/docs"
	"github.com/rollcall-fleet/rollcall/e2e/harness/engines"
	"github.com/rollcall-fleet/rollcall/e2e/harness/lan"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/internal/certs"
	"github.com/rollcall-fleet/rollcall/internal/testutil/prereq"
)

const (
	caddyCaller   = "10.0.0.9"
	caddyPassword = "correct-horse"
	caddyHomePage = "<h1>Welcome</h1>"

	// importCaddyImages builds the recipe's images from the binary $1, so that no registry is needed. The image caddy:2
	// has the command and the exposed ports of the official one. It always gets the libraries of Debian's Caddy, because
	// the newer binary needs the dynamic loader too, although ldd does not list it.
	importCaddyImages = `cp "$1" caddy
libraries=$(ldd /usr/bin/caddy | grep -o '/[^ ]*')
tar -ch --transform 's,^caddy$,usr/bin/caddy,' caddy admin.Caddyfile $libraries | docker import \
	-c 'CMD ["caddy", "run", "--config", "/etc/caddy/Caddyfile", "--adapter", "caddyfile"]' \
	-c 'EXPOSE 80 443 443/udp 2019' - caddy:2
base=$(docker create caddy:2)
docker commit -c 'CMD ["caddy", "run", "--config", "/admin.Caddyfile", "--adapter", "caddyfile"]' "$base" my/admin
docker rm "$base"`
)

// caddySite has an EDS server and an HTTPS Envoy on one machine, Docker with an agent on another, and a caller on a third.
type caddySite struct {
	*engines.Engine
	caller *http.Client
}

// TestReleaseCaddyBehindEnvoyServesFiles follows the recipe in examples/caddy with an old and a current Caddy.
func TestReleaseCaddyBehindEnvoyServesFiles(t *testing.T) {
	harness.Parallel(t)
	prereq.Program(t, "caddy", "caddy")
	binaries := []string{must.Get(exec.LookPath("caddy"))(t), harness.FetchCondaBinary(t, "caddy")}
	s := newCaddySite(t)
	for _, binary := range binaries {
		t.Log("testing", binary)
		s.Sh("sh -e import.sh " + binary)
		s.followRecipe()
		s.awaitResponse("/", http.StatusOK, caddyHomePage)
		s.awaitResponse("/Caddyfile", http.StatusNotFound, "")
		s.assertOnlyCaddyIsPublished()
		s.Sh("docker compose down --timeout 0")
	}
}

func newCaddySite(t *testing.T) caddySite {
	t.Helper()
	m := lan.New(t, fleetServer, fleetMachine, caddyCaller)
	s := caddySite{Engine: engines.StartDocker(m, fleetMachine)}
	s.WriteFile("import.sh", importCaddyImages)
	s.WriteFile("admin.Caddyfile", identityCaddyfile)
	s.WriteFile("public/index.html", caddyHomePage)
	s.WriteFile("routes.yaml", "site: [example.org]")
	m.StartOnlyServer(fleetServer, "rollcall eds --insecure --gossip 10.0.0.5:7946 --route-policy routes.yaml")

	ca := must.Get(certs.NewCA("authority for tests", 0))(t)
	chain, key, err := ca.Issue(certs.Leaf{Hosts: []string{"example.org"}})
	must.NoError(t, err)
	s.WriteFile("tls/site.crt", string(chain))
	s.WriteFile("tls/site.key", string(key))
	roots := x509.NewCertPool()
	roots.AddCert(ca.Certificate())
	transport := &http.Transport{
		TLSClientConfig: &tls.Config{RootCAs: roots},
		DialContext: func(ctx context.Context, network, _ string) (net.Conn, error) {
			return m.Dialer(caddyCaller)(ctx, network, m.Addr(fleetServer)+":443")
		},
	}
	t.Cleanup(transport.CloseIdleConnections)
	s.caller = &http.Client{Transport: transport}

	m.StartOn(fleetServer, "rollcall envoy run --dynamic --listen :443 --tls-dir tls")
	harness.AwaitLog(t, s.Start(fleetAgent), "connected to an EDS server")
	return s
}

func (s caddySite) followRecipe() {
	t := s.T
	s.WriteFile("compose.yaml", s.Renames.Replace(string(harness.ReadFile(t, "examples/caddy/compose.yaml"))))
	s.WriteFile("Caddyfile", string(harness.ReadFile(t, "examples/caddy/Caddyfile")))
	s.Sh(docs.Command(t, docs.CaddyExample, "docker compose"))
}

// get requests a path through Envoy.
func (s caddySite) get(ctx context.Context, path string) (status int, body string, err error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "https://example.org"+path, nil)
	if err != nil {
		return 0, "", err
	}
	resp, err := s.caller.Do(req)
	if err != nil {
		return 0, "", err
	}
	defer resp.Body.Close()
	content, err := io.ReadAll(resp.Body)
	return resp.StatusCode, string(content), err
}

func (s caddySite) awaitResponse(path string, wantStatus int, wantBody string) {
	s.T.Helper()
	s.Eventually(func(ctx context.Context) error {
		status, body, err := s.get(ctx, path)
		if err == nil && (status != wantStatus || body != wantBody) {
			err = fmt.Errorf("GET %s returned %d %q, want %d %q", path, status, body, wantStatus, wantBody)
		}
		return err
	})
}

func (s caddySite) assertOnlyCaddyIsPublished() {
	published := s.Sh("for id in $(docker ps --quiet); do docker port $id; done")
	onPrivateAddress := strings.HasPrefix(published, "8080/tcp -> "+s.Addr(fleetMachine)+":")
	if !onPrivateAddress || strings.Contains(published, "\n") {
		s.T.Errorf("want only Caddy's port to be published, on the private address, got:\n%s", published)
	}
}
