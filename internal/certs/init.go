package certs

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"net/url"
	"os"
	"path/filepath"
	"time"

	"github.com/rollcall-fleet/rollcall/internal/config/userinput"
)

// The file names, without ".pem", of the certificates that Init creates, and the identities in the client certificates.
const (
	ServerFileStem   = "eds"      // For an EDS server.
	EnvoyFileStem    = "envoy"    // For an Envoy.
	OperatorFileStem = "operator" // For a person who uses the API.

	EnvoyID    = "spiffe://rollcall/envoy"
	OperatorID = "operator"
)

// InitOptions configure Init.
type InitOptions struct {
	Dir      string   // Created if missing. Existing files are not overwritten.
	Hosts    []string // IP addresses and DNS names of the EDS servers, in addition to loopback.
	Validity time.Duration
}

// Init creates a CA (ca.pem and ca-key.pem) and the leaf certificates (NAME.pem and NAME-key.pem). They are only meant
// for trying out TLS, because the CA's key is stored unprotected in the same directory.
func Init(o InitOptions) error {
	if err := os.MkdirAll(o.Dir, 0o700); err != nil {
		return fmt.Errorf("create the directory: %w", err)
	}
	ca, err := NewCA("rollcall trial CA", o.Validity)
	if err != nil {
		return err
	}
	w := fileWriter{dir: o.Dir}
	w.writePair("ca", ca.PEM, ca.KeyPEM)
	server := Leaf{Name: "rollcall eds", Hosts: []string{"127.0.0.1", "::1", "localhost"}, Validity: o.Validity}
	for _, host := range o.Hosts {
		server.Hosts = append(server.Hosts, userinput.Host(host))
	}
	for name, leaf := range map[string]Leaf{
		ServerFileStem: server, EnvoyFileStem: {Name: "envoy", ID: EnvoyID, Validity: o.Validity},
		OperatorFileStem: {Name: OperatorID, Validity: o.Validity},
	} {
		cert, key, err := ca.Issue(leaf)
		if err != nil {
			return err
		}
		w.writePair(name, cert, key)
	}
	return w.err
}

// fileWriter creates new files in dir. After the first error it does nothing.
type fileWriter struct {
	dir string
	err error
}

func (w *fileWriter) writePair(name string, cert, key []byte) {
	w.writeFile(name+".pem", cert, 0o644)
	w.writeFile(name+"-key.pem", key, 0o600)
}

func (w *fileWriter) writeFile(name string, content []byte, mode os.FileMode) {
	if w.err != nil {
		return
	}
	path := filepath.Join(w.dir, name)
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, mode)
	if errors.Is(err, fs.ErrExist) {
		w.err = fmt.Errorf("%s already exists: to add an EDS server, remove the directory, "+
			"list all servers with --host, and copy the new files to every machine", path)
		return
	}
	if err == nil {
		_, err = f.Write(content)
		err = errors.Join(err, f.Close())
	}
	w.err = err
}

// CA signs certificates. It is safe for concurrent use.
type CA struct {
	PEM, KeyPEM []byte

	cert *x509.Certificate
	key  *ecdsa.PrivateKey
}

// Leaf describes a certificate to issue. Without Hosts, it is a client certificate. With Hosts, it is a server
// certificate, and also a client certificate if it has an ID.
type Leaf struct {
	Name     string        // The common name.
	ID       string        // The SPIFFE ID with which the holder authenticates as a client. Optional.
	Hosts    []string      // The IP addresses and DNS names for which the holder may act as a server.
	Validity time.Duration // Zero means a year. A negative value creates an expired certificate.
	// A certificate is valid from a minute before it is issued. Backdate moves that time further back, for peers whose
	// clocks are behind.
	Backdate time.Duration
	Unit     string // The subject's organizational unit. Optional.
}

// defaultValidity is how long a certificate is valid unless specified otherwise.
const defaultValidity = 365 * 24 * time.Hour

// NewCA creates a CA. Its certificate is backdated by a day, because clients whose clocks are behind check the validity
// of the whole chain.
func NewCA(name string, validity time.Duration) (*CA, error) {
	template := newTemplate(name, validity)
	if validity >= 0 {
		template.NotBefore = template.NotBefore.Add(-24 * time.Hour)
	}
	template.IsCA, template.BasicConstraintsValid, template.MaxPathLenZero = true, true, true
	template.KeyUsage = x509.KeyUsageCertSign | x509.KeyUsageDigitalSignature
	var err error
	ca := &CA{}
	if ca.key, ca.KeyPEM, err = newKey(); err != nil {
		return nil, err
	}
	if ca.PEM, err = sign(template, template, &ca.key.PublicKey, ca.key); err != nil {
		return nil, err
	}
	block, _ := pem.Decode(ca.PEM)
	ca.cert, err = x509.ParseCertificate(block.Bytes)
	return ca, err
}

// ParseCA parses the PEM certificate and key of a CA created by NewCA.
func ParseCA(cert, key []byte) (*CA, error) {
	pair, err := tls.X509KeyPair(cert, key)
	if err != nil {
		return nil, fmt.Errorf("read a CA: %w", err)
	}
	private, ok := pair.PrivateKey.(*ecdsa.PrivateKey)
	if !ok || !pair.Leaf.IsCA {
		return nil, errors.New("read a CA: its certificate or its key is of another kind")
	}
	return &CA{
		PEM:    cert,
		KeyPEM: key,
		cert:   pair.Leaf,
		key:    private,
	}, nil
}

// Certificate returns the CA's own certificate. The caller must not modify it.
func (c *CA) Certificate() *x509.Certificate { return c.cert }

// Issue creates a key and its certificate, both in PEM.
func (c *CA) Issue(l Leaf) (cert, key []byte, err error) {
	private, key, err := newKey()
	if err != nil {
		return nil, nil, err
	}
	cert, err = c.Sign(l, &private.PublicKey)
	return cert, key, err
}

// Sign issues a PEM certificate for an existing public key.
func (c *CA) Sign(l Leaf, public *ecdsa.PublicKey) ([]byte, error) {
	template := newTemplate(l.Name, l.Validity)
	template.NotBefore = template.NotBefore.Add(-l.Backdate)
	if l.Unit != "" {
		template.Subject.OrganizationalUnit = []string{l.Unit}
	}
	template.KeyUsage = x509.KeyUsageDigitalSignature
	template.ExtKeyUsage = []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth}
	if len(l.Hosts) > 0 {
		template.ExtKeyUsage = []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth}
	}
	if len(l.Hosts) > 0 && l.ID != "" {
		template.ExtKeyUsage = append(template.ExtKeyUsage, x509.ExtKeyUsageClientAuth)
	}
	for _, host := range l.Hosts {
		if ip := net.ParseIP(host); ip != nil {
			template.IPAddresses = append(template.IPAddresses, ip)
		} else {
			template.DNSNames = append(template.DNSNames, host)
		}
	}
	if l.ID != "" {
		uri, err := url.Parse(l.ID)
		if err != nil {
			return nil, fmt.Errorf("spiffe id: %w", err)
		}
		template.URIs = []*url.URL{uri}
	}
	return sign(template, c.cert, public, c.key)
}

func newTemplate(name string, validity time.Duration) *x509.Certificate {
	if validity == 0 {
		validity = defaultValidity
	}
	now := time.Now()
	t := &x509.Certificate{
		Subject:   pkix.Name{CommonName: name},
		NotBefore: now.Add(-time.Minute),
		NotAfter:  now.Add(validity),
	}
	if validity < 0 {
		t.NotBefore = t.NotAfter.Add(-time.Hour)
	}
	return t
}

func newKey() (*ecdsa.PrivateKey, []byte, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, nil, fmt.Errorf("make a key: %w", err)
	}
	der, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		return nil, nil, fmt.Errorf("encode a key: %w", err)
	}
	return key, pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der}), nil
}

func sign(template, parent *x509.Certificate, public *ecdsa.PublicKey, key *ecdsa.PrivateKey) ([]byte, error) {
	der, err := x509.CreateCertificate(rand.Reader, template, parent, public, key)
	if err != nil {
		return nil, fmt.Errorf("sign a certificate: %w", err)
	}
	return pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}), nil
}
