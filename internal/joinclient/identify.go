package joinclient

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"

	"github.com/rollcall-fleet/rollcall/internal/certs"
	"github.com/rollcall-fleet/rollcall/internal/config/reload"
	"github.com/rollcall-fleet/rollcall/internal/config/userinput"
)

// ErrOtherServer means that something answered at an address, but did not prove to be an EDS server of this fleet.
var ErrOtherServer = errors.New("not an EDS server of this machine's fleet")

// apiAddress returns server, which is given as host or host:port, as host:port.
func apiAddress(server string) (string, error) {
	host, port, err := userinput.HostPort(server, defaultPort)
	if err != nil {
		return "", fmt.Errorf("invalid EDS server address %q: %w", server, err)
	}
	return net.JoinHostPort(host, strconv.Itoa(int(port))), nil
}

// Identify checks whether server, which is given as host or host:port, is an EDS server of this machine's fleet. It
// returns a host:port for which the server's certificate is valid: either the given one, or the IP address that it
// resolved to. The fleet's CA puts addresses only into the certificates of EDS servers, so no other machine can pass
// the check. The machine's own certificate is not sent.
func (d Dir) Identify(ctx context.Context, server string) (string, error) {
	server, err := apiAddress(server)
	if err != nil {
		return "", fmt.Errorf("%w: %w", ErrOtherServer, err)
	}
	trust, err := certs.Client(certs.Files{PeerCA: d.path(caFile)})
	if !reload.Usable(err) {
		return "", err
	}
	ctx, cancel := context.WithTimeout(ctx, connectTimeout)
	defer cancel()
	conn, err := new(net.Dialer).DialContext(ctx, "tcp", server)
	if err != nil {
		return "", fmt.Errorf("%w from %s: %w", errNoResponse, server, err)
	}
	session := tls.Client(conn, &tls.Config{
		MinVersion:         tls.VersionTLS12,
		InsecureSkipVerify: true, // #nosec G402 -- The chain is verified below, and the connection carries no data.
	})
	defer session.Close()
	if err := session.HandshakeContext(ctx); err != nil {
		return "", fmt.Errorf("%s is %w: %w", server, ErrOtherServer, err)
	}
	chain := session.ConnectionState().PeerCertificates // The handshake has already rejected an empty chain.
	o := x509.VerifyOptions{Roots: trust.RootCAs, Intermediates: x509.NewCertPool()}
	for _, c := range chain[1:] {
		o.Intermediates.AddCert(c)
	}
	for _, candidate := range []string{server, conn.RemoteAddr().String()} {
		o.DNSName = userinput.Host(candidate)
		if _, err = chain[0].Verify(o); err == nil {
			return candidate, nil
		}
	}
	return "", fmt.Errorf("%s is %w: %w", server, ErrOtherServer, err)
}

// IsOwnCertificate reports whether path is the file with this machine's certificate.
func (d Dir) IsOwnCertificate(path string) bool { return d != "" && path == d.path(certFile) }

// RunningServer returns the API address of the fleet's EDS server that is running on this machine, or "" if none
// answers at the machine's saved address.
func (d Dir) RunningServer(ctx context.Context) string {
	settings, err := d.Settings()
	if err != nil || settings.Role() != EDS || settings.HasLostAddress() {
		return ""
	}
	for _, api := range settings.APIs() {
		if !isAt(api, settings.Address()) {
			continue
		}
		if _, err := d.Identify(ctx, api); err == nil {
			return api
		}
	}
	return ""
}

// OtherRunningServer returns the API address of an EDS server of the fleet that is running on another machine, or "" if
// none of the saved ones answers.
func (d Dir) OtherRunningServer(ctx context.Context) string {
	if !d.Joined() {
		return ""
	}
	settings, _ := d.Settings() // A file that cannot be read provides no servers.
	others := slices.DeleteFunc(d.KnownServers(settings.Address()), func(api string) bool {
		return isAt(api, settings.Address())
	})
	answer, _ := firstReply(ctx, others, func(ctx context.Context, server string) (reply, error) {
		_, err := d.Identify(ctx, server)
		return reply{server: server}, err
	})
	return answer.server
}
