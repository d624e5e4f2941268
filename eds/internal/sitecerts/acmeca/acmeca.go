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
	"net"
	"net/http"
	"slices"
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
}

// New returns a client for the CA with the given directory URL, without contacting it. If roots is nil, the system's
// roots verify the CA's server. The account's key is derived from secret, so all servers that share the secret have one
// account and need not store it.
func New(directory string, roots *x509.CertPool, secret []byte) (*CA, error) {
	scalar, err := hkdf.Key(sha256.New, secret, nil, "rollcall acme account", 32)
	if err != nil {
		return nil, fmt.Errorf("derive the key of the ACME account: %w", err)
	}
	key, err := ecdsa.ParseRawPrivateKey(elliptic.P256(), scalar)
	if err != nil {
		return nil, fmt.Errorf("derive the key of the ACME account: %w", err)
	}
	return &CA{directory: directory, accountKey: key, transport: &http.Transport{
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
	client, transport := ca.newClient()
	// Registering a known key returns its account, and creates the account again if the CA has forgotten it.
	account, err := client.NewAccount(ctx, acme.Account{PrivateKey: ca.accountKey, TermsOfServiceAgreed: true})
	var order acme.Order
	if err == nil {
		order, err = newOrder(ctx, client, account, host, replaces)
	}
	if err != nil {
		return nil, &sitecerts.CAError{Err: explain(err), IsUnavailable: !isRefusal(err), RetryAfter: transport.retryAfter}
	}
	chain, err := complete(ctx, client, account, order, host, key)
	if err != nil {
		return nil, &sitecerts.CAError{Err: explain(err), RetryAfter: transport.retryAfter}
	}
	return chain, nil
}

func newOrder(
	ctx context.Context, client *acme.Client, account acme.Account, host string, replaces *x509.Certificate,
) (acme.Order, error) {
	order := acme.Order{Identifiers: []acme.Identifier{{Type: "dns", Value: host}}}
	directory, err := client.GetDirectory(ctx)
	if err != nil {
		return order, err
	}
	if replaces != nil && directory.RenewalInfo != "" {
		renewal := order
		renewal.Replaces, _ = acme.ARIUniqueIdentifier(replaces) // Without an identifier, this is an ordinary order.
		created, err := client.NewOrder(ctx, account, renewal)
		// CAs have various reasons to reject the reference to the old certificate, and would do so until it has expired.
		if _, isProblem := errors.AsType[acme.Problem](err); !isProblem {
			return created, err
		}
	}
	return client.NewOrder(ctx, account, order)
}

// complete has the CA validate the host, and returns the chain that it then issues.
func complete(
	ctx context.Context, client *acme.Client, account acme.Account, order acme.Order, host string, key crypto.Signer,
) ([]byte, error) {
	for _, url := range order.Authorizations {
		if err := authorize(ctx, client, account, url); err != nil {
			return nil, err
		}
	}
	csr, err := x509.CreateCertificateRequest(rand.Reader, &x509.CertificateRequest{DNSNames: []string{host}}, key)
	if err != nil {
		return nil, err
	}
	order, err = client.FinalizeOrder(ctx, account, order, csr)
	if err != nil {
		return nil, err
	}
	chains, err := client.GetCertificateChain(ctx, account, order.Certificate)
	if err != nil {
		return nil, err
	}
	return chains[0].ChainPEM, nil
}

func authorize(ctx context.Context, client *acme.Client, account acme.Account, url string) error {
	authorization, err := client.GetAuthorization(ctx, account, url)
	if err != nil {
		return err
	}
	if authorization.Status == acme.StatusPending {
		i := slices.IndexFunc(authorization.Challenges, func(c acme.Challenge) bool {
			return c.Type == acme.ChallengeTypeHTTP01
		})
		if i < 0 {
			return errors.New("it offers no HTTP challenge")
		}
		if _, err := client.InitiateChallenge(ctx, account, authorization.Challenges[i]); err != nil {
			return err
		}
	}
	_, err = client.PollAuthorization(ctx, account, authorization)
	return err
}

// isRefusal reports whether the CA has rejected the request itself, so that repeating it soon would not help.
func isRefusal(err error) bool {
	problem, ok := errors.AsType[acme.Problem](err)
	return ok && problem.Status < http.StatusInternalServerError && problem.Status != http.StatusTooManyRequests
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
