// Package sitekeys is the protocol by which automatic certificates and their private keys leave an EDS server. Other EDS
// servers and `rollcall envoy run --https` poll each server for what has changed since their last request.
//
// A request is authenticated by the caller's certificate, and is bound to its TLS connection. A proxy that adds the
// machine's certificate to other people's requests, as `rollcall console` does, therefore cannot be used to get a key.
package sitekeys

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"slices"
	"strings"
	"time"
)

// PollInterval is the time between two requests to one EDS server.
const PollInterval = 2 * time.Second

// Certificate is the certificate of one host, with its private key.
type Certificate struct {
	Host  string `json:"host"`
	Chain string `json:"chain"` // In PEM, starting with the host's own certificate.
	Key   string `json:"key"`   // In PEM.
	// IssuedAt orders the certificates of a host. The expiry does not, because a CA may replace a certificate with one
	// that expires earlier.
	IssuedAt time.Time `json:"issued"`
}

// Parse returns the chain of c, after checking that it belongs to the key and to the host.
func (c Certificate) Parse() ([]*x509.Certificate, error) {
	pair, err := tls.X509KeyPair([]byte(c.Chain), []byte(c.Key))
	if err != nil {
		return nil, err
	}
	if !slices.Contains(pair.Leaf.DNSNames, c.Host) {
		return nil, fmt.Errorf("it is for %.100q instead of %.100q", pair.Leaf.DNSNames, c.Host)
	}
	return x509.ParseCertificates(slices.Concat(pair.Certificate...))
}

// Supersedes reports whether c replaces o, which may be the zero value. All servers and Envoys use this rule, so they
// settle on the same certificate.
func (c Certificate) Supersedes(o Certificate) bool {
	if !c.IssuedAt.Equal(o.IssuedAt) {
		return c.IssuedAt.After(o.IssuedAt)
	}
	return c.Chain > o.Chain
}

// Cursor is a position in the changes of one EDS server. The zero value is the position before any change.
type Cursor struct {
	Epoch string `json:"epoch"` // Random, and new at each start of the server.
	Seq   uint64 `json:"seq"`
}

// Request asks an EDS server for the changes after a cursor.
type Request struct {
	After Cursor `json:"after"` // The cursor in the last response, which also acknowledges that response.

	// Only Envoys send the remaining fields.

	Listener string `json:"listener,omitempty"` // Distinguishes the Envoys on one machine.
	// The host names and wildcards for which the Envoy has a valid certificate of its own.
	OwnNames []string `json:"own,omitempty"`
}

// Response is what an Envoy receives.
type Response struct {
	Cursor       Cursor        `json:"cursor"`
	HasMore      bool          `json:"more,omitempty"` // Further changes did not fit into the response.
	Certificates []Certificate `json:"certificates,omitempty"`

	// Hosts lists all hosts that may get a certificate. The answer to a CA's challenge for one of them is the challenge's
	// token, a dot and Thumbprint.
	Hosts      []string `json:"hosts,omitempty"`
	Thumbprint string   `json:"thumbprint"`
}

// ChallengePath is the prefix of the paths at which a CA requests HTTP challenges. See RFC 8555, section 8.3.
const ChallengePath = "/.well-known/acme-challenge/"

// Names is a set of host names and wildcards, as certificates list them.
type Names map[string]bool

// NewNames returns the set of the given names.
func NewNames(list []string) Names {
	names := make(Names, len(list))
	for _, name := range list {
		names[name] = true
	}
	return names
}

// Covers reports whether a certificate with these names is valid for host.
func (n Names) Covers(host string) bool {
	_, parent, _ := strings.Cut(host, ".")
	return n[host] || n["*."+parent]
}
