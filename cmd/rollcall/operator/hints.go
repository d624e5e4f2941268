package operator

import (
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/internal/config/userinput"
	"github.com/rollcall-fleet/rollcall/internal/joinclient"
	"github.com/rollcall-fleet/rollcall/internal/sys/localaddr"
	"github.com/rollcall-fleet/rollcall/internal/sys/systemd"
)

const (
	serverHint = "set --server or ROLLCALL_SERVER to its address"
	edsUnit    = "rollcall-eds"
	// unitQueryTimeout limits how long a busy systemd can delay an error message.
	unitQueryTimeout = 3 * time.Second
)

// hintFacts is what the advice depends on, in addition to the error.
type hintFacts struct {
	sentCert     bool // A client certificate was sent to the server.
	isSaved      bool // The server's address comes from the machine directory.
	hasLocalUnit bool // The address is this machine's, and the EDS server's unit is enabled here.
}

// withHint appends advice to err, such as a flag that may help.
func withHint(err error, facts hintFacts) error {
	if hint := hintFor(err, facts); hint != "" {
		if facts.isSaved && !facts.hasLocalUnit && strings.HasSuffix(hint, serverHint) {
			hint += "; " + joinclient.MovedServerHint
		}
		return fmt.Errorf("%w (%s)", err, hint)
	}
	return err
}

// hintFor returns the advice for err, or "" if there is none.
func hintFor(err error, facts hintFacts) string {
	if p, ok := errors.AsType[*client.Problem](err); ok {
		if p.Status == http.StatusUnauthorized {
			return "pass --token-file, or --cert and --key"
		}
		return ""
	}
	if _, ok := errors.AsType[x509.UnknownAuthorityError](err); ok {
		return "pass --ca with the CA of the server's certificate"
	}
	if invalid, ok := errors.AsType[x509.CertificateInvalidError](err); ok {
		if invalid.Reason == x509.Expired {
			return "renew the certificate in the server's --http-cert, or correct this machine's clock"
		}
		return "clients do not accept the certificate in the server's --http-cert"
	}
	if _, ok := errors.AsType[x509.HostnameError](err); ok {
		return "pass --server with a name that is in the certificate"
	}
	switch {
	case errors.Is(err, client.ErrNotTheAPI):
		return serverHint
	case !errors.Is(err, client.ErrUnreachable):
		return ""
	}
	// A server that rejects a client certificate closes the connection, and the client may notice that before it reads
	// the TLS alert.
	op, ok := errors.AsType[*net.OpError](err)
	failedToConnect := ok && op.Op == "dial"
	if facts.sentCert && !failedToConnect && !errors.Is(err, context.DeadlineExceeded) {
		return "the server may not trust the CA of --cert, or this machine is revoked"
	}
	if facts.hasLocalUnit { // A server that is started by hand would serve the sites from another, empty data directory.
		return "this machine's EDS server is a systemd unit: see `journalctl -e -u " + edsUnit + "`, or " + serverHint
	}
	if errors.Is(err, syscall.ECONNREFUSED) {
		return "start one with rollcall eds, or " + serverHint
	}
	return serverHint
}

// includesThisMachine reports whether one of the servers has an address of this machine. A host name is not resolved
// again, because err, the failure to reach the servers, has the first address that was dialed.
func includesThisMachine(servers []string, err error) bool {
	if op, ok := errors.AsType[*net.OpError](err); ok && op.Op == "dial" && op.Addr != nil {
		servers = append([]string{op.Addr.String()}, servers...)
	}
	return slices.ContainsFunc(servers, func(server string) bool {
		host := userinput.Host(server)
		addr, err := netip.ParseAddr(host)
		if err != nil {
			return host == "localhost"
		}
		return addr.IsLoopback() || localaddr.IsAssigned(addr)
	})
}

// isEDSUnitEnabled returns false if systemd does not answer.
func isEDSUnitEnabled(ctx context.Context) bool {
	if !systemd.IsRunning() {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, unitQueryTimeout)
	defer cancel()
	status, err := systemd.ReadUnit(ctx, edsUnit)
	return err == nil && status.IsEnabled
}
