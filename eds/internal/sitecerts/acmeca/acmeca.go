// Package acmeca orders certificates from an ACME CA (RFC 8555) with HTTP challenges. It does not answer the challenges,
// because the Envoys do that without being told about each one.
package acmeca

import (
	"context"
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/hkdf"
	"crypto/rand"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"sync/atomic"
	"time"

	"github.com/mholt/acmez/v3/acme"

	"github.com/rollcall-fleet/rollcall/eds/internal/sitecerts"
	"github.com/rollcall-fleet/rollcall/internal/sys/hostos"
)

const requestTimeout = 20 * time.Second

// CA implements sitecerts.CA.
type CA struct {
	directory  string
	accountKey *ecdsa.PrivateKey
	transport  *http.Transport
	logger     *slog.Logger
	accountURL atomic.Value // The string that was last logged.
}

// New returns a client for the CA with the given directory URL, without contacting it. If roots is nil, the system's
// roots verify the CA's server. The account's key is derived from secret, so all servers that share the secret have one
// account and need not store it.
func New(directory string, roots *x509.CertPool, secret []byte, logger *slog.Logger) (*CA, error) {
	scalar, err := hkdf.Key(sha256.New, secret, nil, "rollcall acme account", 32)
	if err != nil {
		return nil, fmt.Errorf("derive the key of the ACME account: %w", err)
	}
	key, err := ecdsa.ParseRawPrivateKey(elliptic.P256(), scalar)
	if err != nil {
		return nil, fmt.Errorf("derive the key of the ACME account: %w", err)
	}
	return &CA{directory: directory, accountKey: key, logger: logger, transport: &http.Transport{
		DialContext: func(ctx context.Context, network, address string) (net.Conn, error) {
			return hostos.From(ctx).Dial(ctx, network, address)
		},
		TLSHandshakeTimeout: requestTimeout,
		Proxy:               http.ProxyFromEnvironment,
		TLSClientConfig:     &tls.Config{MinVersion: tls.VersionTLS12, RootCAs: roots},
		IdleConnTimeout:     30 * time.Second,
	}}, nil
}

// Thumbprint returns the public fingerprint of the account, which is part of the answer to every challenge.
func (ca *CA) Thumbprint() (string, error) {
	return (&acme.Account{PrivateKey: ca.accountKey}).Thumbprint()
}

// Close closes the idle connections to the CA.
func (ca *CA) Close() { ca.transport.CloseIdleConnections() }

// newClient returns a client for one operation, and the transport that records the CA's Retry-After.
func (ca *CA) newClient() (*acme.Client, *politeTransport) {
	transport := &politeTransport{next: ca.transport}
	return &acme.Client{
		Directory:  ca.directory,
		UserAgent:  "rollcall",
		HTTPClient: &http.Client{Transport: transport, Timeout: requestTimeout},
	}, transport
}

// Order implements sitecerts.CA.
func (ca *CA) Order(ctx context.Context, host string, key crypto.Signer, replaces *x509.Certificate) ([]byte, error) {
	csr, err := x509.CreateCertificateRequest(rand.Reader, &x509.CertificateRequest{DNSNames: []string{host}}, key)
	if err != nil {
		return nil, fmt.Errorf("create the certificate request: %w", err)
	}
	client, transport := ca.newClient()
	o := &order{
		client: client, transport: transport, host: host, csr: csr, replaces: replaces,
		account: acme.Account{PrivateKey: ca.accountKey, TermsOfServiceAgreed: true},
	}
	err = o.retry(ctx, o.register)
	if err == nil {
		ca.logAccount(o.account.Location)
		err = o.retry(ctx, o.create)
	}
	if err != nil {
		isUnavailable := isTransient(err) || !isProblem(err)
		return nil, &sitecerts.CAError{Err: explain(err), IsUnavailable: isUnavailable, RetryAfter: transport.retryAfter}
	}
	if err := o.complete(ctx); err != nil {
		// A certificate that could not be fetched needs the backoff, because quick orders would use up the week's five.
		isUnavailable := isTransient(err) && !o.isIssuing
		return nil, &sitecerts.CAError{Err: explain(err), IsUnavailable: isUnavailable, RetryAfter: transport.retryAfter}
	}
	return o.chain, nil
}

// logAccount logs the account's URL if it is new. Operators need it for a CAA record with accounturi.
func (ca *CA) logAccount(url string) {
	if ca.accountURL.Swap(url) != url {
		ca.logger.Info("using an ACME account", "url", url)
	}
}

// explain reduces an error to what an operator needs.
func explain(err error) error {
	if problem, ok := errors.AsType[acme.Problem](err); ok && problem.Detail != "" {
		return fmt.Errorf("the CA says: %s", problem.Detail)
	}
	if _, ok := errors.AsType[x509.UnknownAuthorityError](err); ok {
		return fmt.Errorf("the CA's server is not trusted, so pass its root certificate with --acme-ca: %w", err)
	}
	return fmt.Errorf("the order at the CA has failed: %w", err)
}

// RenewalWindow implements sitecerts.CA.
func (ca *CA) RenewalWindow(ctx context.Context, leaf *x509.Certificate) (sitecerts.Window, time.Time, error) {
	client, transport := ca.newClient()
	info, err := client.GetRenewalInfo(ctx, leaf)
	if errors.Is(err, acme.ErrUnsupported) {
		return sitecerts.Window{}, time.Time{}, nil
	}
	askAgain := transport.retryAfter
	if info.RetryAfter != nil {
		askAgain = *info.RetryAfter
	}
	return sitecerts.Window{Start: info.SuggestedWindow.Start, End: info.SuggestedWindow.End}, askAgain, err
}
