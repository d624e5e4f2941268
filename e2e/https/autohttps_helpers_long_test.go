package https

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/docs"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/e2e/harness/pebble"
	"github.com/rollcall-fleet/rollcall/internal/certs"
	"github.com/rollcall-fleet/rollcall/internal/certs/sitekeys"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

// serverLine completes a command that starts an EDS server, so that it uses the test's DNS and CA. The mount is private,
// because ip netns exec gives each command a mount namespace.
func serverLine(f *pebble.Fleet, command string) string {
	resolver := f.WriteFile("resolv.conf", []byte("nameserver "+f.Addr(pebble.CAHost)+"\n"))
	return fmt.Sprintf("NO_PROXY='*' sh -c 'mount --bind %s /etc/resolv.conf && exec %s --acme-directory %s --acme-ca %s/acme-ca.pem'",
		resolver, command, f.DirectoryURL(), f.Dir)
}

// httpsPageCommand returns the command on the page about HTTPS that starts with prefix.
func httpsPageCommand(f *pebble.Fleet, prefix string) string {
	return docs.Command(f.T, docs.HTTPSPage, prefix)
}

// startServers starts an EDS server on FirstServer and, if asked for, on SecondServer. It gives the service shop its endpoint.
func startServers(f *pebble.Fleet, both bool) []*localfleet.Process {
	servers := []*localfleet.Process{f.StartFirstServer(pebble.FirstServer, serverLine(f, httpsPageCommand(f, "rollcall eds")))}
	if both {
		f.Admit("rollcall", pebble.SecondServer, pebble.FirstServer, "other", "--role eds --yes --from "+pebble.SecondServer)
		servers = append(servers, f.StartOn(pebble.SecondServer, serverLine(f, "rollcall eds --auto-https")))
		f.AwaitOutput(pebble.FirstServer, "rollcall join; cat $ROLLCALL_JOINED/machine.yaml", pebble.SecondServer+":")
	}
	f.Script(pebble.FirstServer, pebble.ListShop)
	return servers
}

// addEnvoy lets a host join with the permission, and starts its Envoy.
func addEnvoy(f *pebble.Fleet, host, name, flags string) *localfleet.Process {
	f.Admit("rollcall", host, pebble.FirstServer, name, strings.TrimPrefix(httpsPageCommand(f, "rollcall invite"), "rollcall invite"))
	return startEnvoy(f, host, flags)
}

func startEnvoy(f *pebble.Fleet, host, flags string) *localfleet.Process {
	return f.StartOn(host, httpsPageCommand(f, "rollcall envoy run --dynamic --https")+" "+flags)
}

func handshake(ctx context.Context, f *pebble.Fleet, edge, host string) (*tls.Conn, error) {
	plain, err := f.DialEnvoy(edge)(ctx, "tcp", "")
	if err != nil {
		return nil, err
	}
	conn := tls.Client(plain, &tls.Config{RootCAs: f.Roots, ServerName: host})
	if err := conn.HandshakeContext(ctx); err != nil {
		return nil, errors.Join(err, plain.Close())
	}
	return conn, nil
}

// awaitCertificate waits until the Envoys present the same trusted certificate for host. It must differ from previous,
// which may be nil.
func awaitCertificate(f *pebble.Fleet, host string, previous *x509.Certificate, edges ...string) (current *x509.Certificate) {
	f.T.Helper()
	must.NoError(f.T, localfleet.Eventually(harness.ContextFor(f.T, 3*harness.Timeout), func(ctx context.Context) error {
		current = nil
		for _, edge := range edges {
			conn, err := handshake(ctx, f, edge, host)
			if err != nil {
				time.Sleep(100 * time.Millisecond) // Handshakes are expensive.
				return fmt.Errorf("%s at %s: %w", host, edge, err)
			}
			presented := conn.ConnectionState().PeerCertificates[0]
			_ = conn.Close()
			if presented.Equal(previous) || (current != nil && !presented.Equal(current)) {
				time.Sleep(100 * time.Millisecond)
				return fmt.Errorf("%s presents the certificate %x", edge, presented.SerialNumber)
			}
			current = presented
		}
		return nil
	}))
	return current
}

func expectIssued(f *pebble.Fleet, want int) {
	f.T.Helper()
	if got := strings.Count(f.CA.Log(), "Issued certificate serial"); got != want {
		f.T.Errorf("Pebble has issued %d certificates, want %d", got, want)
	}
}

// fetchKeys asks an EDS server for the sites' keys with the certificate in a machine directory, as Envoy's machine does.
func fetchKeys(f *pebble.Fleet, host, server string) (sitekeys.Response, error) {
	dir := f.JoinedDir(host)
	config := must.Get(certs.Client(certs.Files{PeerCA: dir + "/ca.pem", Cert: dir + "/machine.pem", Key: dir + "/machine-key.pem"}))(f.T)
	config.ServerName = f.Addr(server)
	dial := func(ctx context.Context, address string) (*tls.Conn, error) {
		plain, err := f.Dialer(host)(ctx, "tcp", address)
		if err != nil {
			return nil, err
		}
		conn := tls.Client(plain, config)
		return conn, conn.HandshakeContext(ctx)
	}
	// The names keep this request from counting as an Envoy that lacks the certificates.
	request := sitekeys.Request{Listener: "test", OwnNames: []string{"*.example.org"}}
	return sitekeys.Exchange[sitekeys.Response](f.T.Context(), dial, f.Addr(server)+":8080", request)
}
