package operator

import (
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"net/http"
	"strings"
	"syscall"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/internal/joinclient"
)

const serverHint = "set --server or ROLLCALL_SERVER to its address"

// withHint appends advice to err, such as a flag that may help. sentCert reports whether a client certificate was sent
// to the server, and isSaved whether the server's address comes from the machine directory.
func withHint(err error, sentCert, isSaved bool) error {
	if hint := hintFor(err, sentCert); hint != "" {
		if isSaved && strings.HasSuffix(hint, serverHint) {
			hint += "; " + joinclient.MovedServerHint
		}
		return fmt.Errorf("%w (%s)", err, hint)
	}
	return err
}

// hintFor returns the advice for err, or "" if there is none.
func hintFor(err error, sentCert bool) string {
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
	if sentCert && !failedToConnect && !errors.Is(err, context.DeadlineExceeded) {
		return "the server may not trust the CA of --cert, or this machine is revoked"
	}
	if errors.Is(err, syscall.ECONNREFUSED) {
		return "start one with rollcall eds, or " + serverHint
	}
	return serverHint
}
