// Package certs serves TLS with certificates from files and rereads them without dropping
// connections. It identifies clients by their certificates, and creates certificates for trying TLS
// out.
//
// New connections get a changed certificate, and those that exist continue: an Envoy that is cut off would be left with what it
// has. A PEM file may have text between its certificates, indentation and byte order marks.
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
	Cert, Key string // the chain and its key; both or neither
	PeerCA    string // CAs of the other side's certificates; "": a server requires none, a client uses the system's
}

// Given reports whether TLS is configured.
func (f Files) Given() bool { return f.Cert != "" || f.Key != "" || f.PeerCA != "" }

// Check returns an error if a file is missing. port is the prefix of the flags: http or xds.
func (f Files) Check(port string) error {
	switch {
	case !f.Given(), f.Cert != "" && f.Key != "":
		return nil
	case f.Cert == "" && f.Key == "":
		return fmt.Errorf("--%s-client-ca means nothing without TLS: pass --%s-cert and --%s-key too", port, port, port)
	default:
		return fmt.Errorf("--%s-cert and --%s-key belong together: pass both", port, port)
	}
}

// apart is how long a certificate and its key may not fit together: one is often renewed after the other.
const apart = 30 * time.Second

// authorities are those whose certificates count.
type authorities struct {
	pool  *x509.CertPool
	certs []*x509.Certificate // in the pool
}

func (a authorities) entries() (all []string) {
	for _, c := range a.certs {
		all = append(all, string(c.Raw))
	}
	return all
}

// Server returns the configuration of a TLS server that follows f: new connections get what is in the files,
// those that exist continue. With a PeerCA, auth says whether a client must show a certificate; a certificate
// that is shown must be good. protos are the application protocols, as in ALPN.
func Server(f Files, auth tls.ClientAuthType, files *reload.Follower, protos ...string) (*tls.Config, error) {
	pair, err := reload.Follow(files, reload.Source[tls.Certificate]{Paths: []string{f.Cert, f.Key}, Read: f.Pair, Patience: apart})
	if err != nil {
		return nil, err
	}
	var peers *reload.Value[authorities] // nil: clients have no certificates
	if f.PeerCA == "" {
		auth = tls.NoClientCert
	} else if peers, err = reload.Follow(files, reload.Source[authorities]{
		Paths: []string{f.PeerCA}, Read: f.peers, Entries: authorities.entries,
	}); err != nil {
		return nil, err
	}
	return &tls.Config{MinVersion: tls.VersionTLS12, NextProtos: protos, GetConfigForClient: func(*tls.ClientHelloInfo) (*tls.Config, error) {
		return &tls.Config{
			MinVersion: tls.VersionTLS12, NextProtos: protos, Certificates: []tls.Certificate{pair.Get()},
			ClientAuth: auth, ClientCAs: peers.Get().pool,
			SessionTicketsDisabled: true, // with one, a client whose CA is no longer trusted could connect for days
		}, nil
	}}, nil
}

// Life returns from when and until when clients accept the certificate that a Server shows now: its
// chain ends with the first to end.
func Life(server *tls.Config) (from, until time.Time) {
	current, err := server.GetConfigForClient(nil)
	if err != nil {
		return from, until
	}
	for _, der := range current.Certificates[0].Certificate {
		if c, err := x509.ParseCertificate(der); err == nil && (until.IsZero() || c.NotAfter.Before(until)) {
			from, until = c.NotBefore, c.NotAfter
		}
	}
	return from, until
}

// Pair reads the certificate chain with its key. The error may be a reload.Incomplete.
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
	_, damaged := parse(cert)
	switch {
	case damaged != nil && err == nil:
		return pair, &reload.Incomplete{Err: fmt.Errorf("%s: %w", f.Cert, damaged)}
	case err != nil:
		return pair, fmt.Errorf("%s with %s: %w", f.Cert, f.Key, cmp.Or(damaged, err))
	}
	return pair, nil
}

// peers reads the PeerCA. The error may be a reload.Incomplete.
func (f Files) peers() (authorities, error) {
	certs, err := Read(f.PeerCA)
	a := authorities{x509.NewCertPool(), certs}
	for _, c := range certs {
		a.pool.AddCert(c)
	}
	return a, err
}

// Client returns the configuration of a TLS client that trusts the PeerCA of f, or
// what the system trusts, and shows its certificate if there is one. It is nil when f
// names no file. With a reload.Incomplete error the configuration can be used.
func Client(f Files) (*tls.Config, error) {
	switch {
	case !f.Given():
		return nil, nil
	case (f.Cert == "") != (f.Key == ""):
		return nil, errors.New("--cert and --key belong together: pass both")
	}
	config := &tls.Config{MinVersion: tls.VersionTLS12}
	var lacks error
	if f.Cert != "" {
		pair, err := f.Pair()
		if !reload.Usable(err) {
			return nil, err
		}
		config.Certificates, lacks = []tls.Certificate{pair}, err
	}
	if f.PeerCA != "" {
		peers, err := f.peers()
		if !reload.Usable(err) {
			return nil, err
		}
		config.RootCAs, lacks = peers.pool, cmp.Or(err, lacks)
	}
	return config, lacks
}

var (
	// ErrNoName can be ignored where no name is needed.
	ErrNoName   = errors.New("the client certificate has no identity: it needs a SPIFFE id or a common name")
	errTwoIDs   = errors.New("the client certificate has a SPIFFE id and another URI: it may have one URI alone (SPIFFE X509-SVID, section 2)")
	errFalseURI = errors.New("the common name of the client certificate is a URI: an id with :// counts as a URI SAN alone")
)

// Expired returns an error once the certificate of a verified connection's client has
// ended. TLS asks only as the connection begins.
func Expired(state *tls.ConnectionState, now time.Time) error {
	end := Ends(state)
	if end.IsZero() || now.Before(end) {
		return nil
	}
	return fmt.Errorf("the client certificate expired at %s: connect again with another one", end.UTC().Format(time.RFC3339))
}

// Ends returns when the certificate of a verified connection's client ends, or what it
// rests on: the last of its chains counts, and in that the first to end. It is zero
// without a certificate.
func Ends(state *tls.ConnectionState) (end time.Time) {
	if state == nil {
		return end
	}
	for _, chain := range state.VerifiedChains {
		first := slices.MinFunc(chain, func(a, b *x509.Certificate) int { return a.NotAfter.Compare(b.NotAfter) })
		if first.NotAfter.After(end) {
			end = first.NotAfter
		}
	}
	return end
}

// ID returns who a verified connection's client is: the SPIFFE id in its
// certificate (SPIFFE X509-SVID, section 2: the one URI SAN), else the common
// name; "" without an error when it showed none. An id with "://" in it is never a
// common name, which a CA may let its clients choose.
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
		return "", errTwoIDs
	case name == "":
		return "", ErrNoName
	case strings.Contains(name, "://"):
		return "", errFalseURI
	default:
		return name, nil
	}
}
