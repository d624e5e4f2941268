// Package certs configures TLS from certificate files, and reloads them without dropping connections. It also
// identifies clients by their certificates, and issues certificates.
//
// A changed certificate applies only to new connections. Existing ones are deliberately left open, because an Envoy
// that failed to reconnect would be left with stale configuration. PEM files may contain text between certificates,
// indentation and byte order marks.
package certs

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/rollcall-fleet/rollcall/internal/config/reload"
)

// Files are the PEM files for one side of TLS.
type Files struct {
	Cert, Key string // The certificate chain and its private key. Set both or neither.
	// The CAs that verify the peer. If empty, a server requires no client certificate and a client uses the system's
	// CAs.
	PeerCA string
}

// Given reports whether any file is specified, which means that TLS is configured.
func (f Files) Given() bool { return f.Cert != "" || f.Key != "" || f.PeerCA != "" }

// Check returns an error if a required file is not specified. The error refers to flags that start with flagPrefix,
// which is "http" or "xds".
func (f Files) Check(flagPrefix string) error {
	switch {
	case !f.Given(), f.Cert != "" && f.Key != "":
		return nil
	case f.Cert == "" && f.Key == "":
		return fmt.Errorf("--%s-client-ca has no effect without TLS: pass --%s-cert and --%s-key too",
			flagPrefix, flagPrefix, flagPrefix)
	default:
		return fmt.Errorf("--%s-cert and --%s-key belong together: pass both", flagPrefix, flagPrefix)
	}
}

// KeyMismatchGrace is how long a certificate and its key may mismatch before that is reported. Renewals often replace
// one file after the other.
const KeyMismatchGrace = 30 * time.Second

// caBundle is a set of trusted certificate authorities.
type caBundle struct {
	pool  *x509.CertPool
	certs []*x509.Certificate // The certificates in pool.
}

// entries lists the certificates in the bundle. Package reload compares these lists to notice that a changed file has
// lost a CA, which may mean that it is only half written.
func (b caBundle) entries() (all []string) {
	for _, c := range b.certs {
		all = append(all, string(c.Raw))
	}
	return all
}

// Server returns a TLS server configuration that reloads the files in f. New connections use the current files, and
// existing connections are unaffected. If f has a PeerCA, clientAuth determines whether a client must present a
// certificate. A certificate that is presented must always be valid. The protos are the ALPN protocols.
func Server(f Files, clientAuth tls.ClientAuthType, watcher *reload.Watcher, protos ...string) (*tls.Config, error) {
	pair, err := reload.Watch(watcher,
		reload.Source[tls.Certificate]{Paths: []string{f.Cert, f.Key}, Read: f.Pair, GracePeriod: KeyMismatchGrace})
	if err != nil {
		return nil, err
	}
	// peers stays nil if client certificates are not used. Its Get method then returns an empty bundle.
	var peers *reload.Value[caBundle]
	if f.PeerCA == "" {
		clientAuth = tls.NoClientCert
	} else if peers, err = reload.Watch(watcher, reload.Source[caBundle]{
		Paths: []string{f.PeerCA}, Read: f.readPeerCAs, Entries: caBundle.entries,
	}); err != nil {
		return nil, err
	}
	return &tls.Config{MinVersion: tls.VersionTLS12, NextProtos: protos,
		GetConfigForClient: func(*tls.ClientHelloInfo) (*tls.Config, error) {
			return &tls.Config{
				MinVersion:             tls.VersionTLS12,
				NextProtos:             protos,
				Certificates:           []tls.Certificate{pair.Get()},
				ClientAuth:             clientAuth,
				ClientCAs:              peers.Get().pool,
				SessionTicketsDisabled: true, // A ticket would let a client connect for days after its CA was removed.
			}, nil
		}}, nil
}

// Validity returns the validity period of the current certificate of a configuration from Server. It uses the
// certificate in the chain that expires first.
func Validity(server *tls.Config) (notBefore, notAfter time.Time) {
	current, err := server.GetConfigForClient(nil)
	if err != nil {
		return notBefore, notAfter
	}
	for _, der := range current.Certificates[0].Certificate {
		if c, err := x509.ParseCertificate(der); err == nil && (notAfter.IsZero() || c.NotAfter.Before(notAfter)) {
			notBefore, notAfter = c.NotBefore, c.NotAfter
		}
	}
	return notBefore, notAfter
}

// Pair reads the certificate chain and its key. If the error is a reload.Incomplete, the result is still usable.
func (f Files) Pair() (tls.Certificate, error) {
	cert, err := readPEM(f.Cert)
	if err != nil {
		return tls.Certificate{}, fmt.Errorf("read the certificate: %w", err)
	}
	key, err := readPEM(f.Key)
	if err != nil {
		return tls.Certificate{}, fmt.Errorf("read the key: %w", err)
	}
	pair, err := tls.X509KeyPair(cert, key)
	// crypto/tls skips damaged PEM blocks silently, so parse the chain again to find them.
	_, parseErr := parseCertificates(cert)
	switch {
	case parseErr != nil && err == nil:
		return pair, &reload.Incomplete{Err: fmt.Errorf("%s: %w", f.Cert, parseErr)}
	case err != nil:
		return pair, fmt.Errorf("%s with %s: %w", f.Cert, f.Key, cmp.Or(parseErr, err))
	}
	return pair, nil
}

// readPeerCAs reads the PeerCA file. If the error is a reload.Incomplete, the result is still usable.
func (f Files) readPeerCAs() (caBundle, error) {
	certs, err := Read(f.PeerCA)
	bundle := caBundle{x509.NewCertPool(), certs}
	for _, c := range certs {
		bundle.pool.AddCert(c)
	}
	return bundle, err
}

// Client returns a TLS client configuration that trusts f.PeerCA, or the system's CAs if that is empty, and presents
// f's certificate if there is one. It returns nil if f is empty. If the error is a reload.Incomplete, the configuration
// is still usable.
func Client(f Files) (*tls.Config, error) {
	switch {
	case !f.Given():
		return nil, nil
	case (f.Cert == "") != (f.Key == ""):
		return nil, errors.New("--cert and --key belong together: pass both")
	}
	config := &tls.Config{MinVersion: tls.VersionTLS12}
	var incomplete error
	if f.Cert != "" {
		pair, err := f.Pair()
		if !reload.Usable(err) {
			return nil, err
		}
		config.Certificates, incomplete = []tls.Certificate{pair}, err
	}
	if f.PeerCA != "" {
		peers, err := f.readPeerCAs()
		if !reload.Usable(err) {
			return nil, err
		}
		config.RootCAs, incomplete = peers.pool, cmp.Or(err, incomplete)
	}
	return config, incomplete
}

var (
	// ErrNoName means that a client certificate has no identity. Callers that need none can ignore it.
	ErrNoName       = errors.New("the client certificate has no identity: it needs a SPIFFE id or a common name")
	errMultipleURIs = errors.New("the client certificate has a SPIFFE id and another URI: " +
		"it may only have one URI (SPIFFE X509-SVID, section 2)")
	errURICommonName = errors.New("the common name of the client certificate is a URI: " +
		"an id that contains :// is only accepted as a URI SAN")
)

// CheckNotExpired returns an error if the client certificate of a verified connection has expired. TLS itself only
// checks this during the handshake.
func CheckNotExpired(state *tls.ConnectionState, now time.Time) error {
	end := ClientExpiry(state)
	if end.IsZero() || now.Before(end) {
		return nil
	}
	return fmt.Errorf("the client certificate expired at %s: connect again with another one",
		end.UTC().Format(time.RFC3339))
}

// ClientExpiry returns when the client certificate of a verified connection stops being valid. A chain is valid until
// the earliest expiry of any certificate in it. If there are several chains, the longest-lived one is used. It returns
// the zero time if there is no certificate.
func ClientExpiry(state *tls.ConnectionState) (end time.Time) {
	if state == nil {
		return end
	}
	for _, chain := range state.VerifiedChains {
		earliest := slices.MinFunc(chain, func(a, b *x509.Certificate) int { return a.NotAfter.Compare(b.NotAfter) })
		if earliest.NotAfter.After(end) {
			end = earliest.NotAfter
		}
	}
	return end
}

// ID returns the identity of a verified connection's client. That is the SPIFFE ID in its certificate (the only URI
// SAN, see SPIFFE X509-SVID section 2), or else the common name. It returns "" and no error if the client presented no
// certificate. A common name that contains "://" is rejected, because a CA may let clients choose their common name,
// which could then impersonate a SPIFFE ID.
func ID(state *tls.ConnectionState) (string, error) {
	if state == nil || len(state.VerifiedChains) == 0 {
		return "", nil
	}
	cert := state.PeerCertificates[0]
	isID := func(uri *url.URL) bool { return uri.Scheme == "spiffe" }
	switch name := cert.Subject.CommonName; {
	case len(cert.URIs) == 1 && isID(cert.URIs[0]):
		return cert.URIs[0].String(), nil
	case slices.ContainsFunc(cert.URIs, isID):
		return "", errMultipleURIs
	case name == "":
		return "", ErrNoName
	case strings.Contains(name, "://"):
		return "", errURICommonName
	default:
		return name, nil
	}
}
