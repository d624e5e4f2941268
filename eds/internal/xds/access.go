package xds

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"

	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/peer"

	"github.com/rollcall-fleet/rollcall/eds/internal/xds/ledger"
	"github.com/rollcall-fleet/rollcall/internal/certs"
	"github.com/rollcall-fleet/rollcall/internal/util/sanitize"
)

// The reasons for refusals, as they are counted.
const (
	refusedClient = "xds_clients"
	refusedNames  = "xds_names"
	refusedRead   = "xds_policy"
	refusedCert   = "xds_certificate"
	refusedBytes  = "request_bytes"
	refusedNode   = "xds_node"

	refusedHandshake = "xds_tls"
)

// Refusals are all of them.
var Refusals = []string{refusedClient, refusedNames, refusedRead, refusedCert, refusedBytes, refusedNode, refusedHandshake}

// Policy says which services clients may read. It never changes: another value is another
// policy.
type Policy interface {
	// Allows reports whether the client with an id may read a service, all of them for "*".
	// The id is the SPIFFE id or common name of the client's certificate, without one the
	// node id that it sends.
	Allows(id, service string) bool
}

// allowed returns an error that names the first service that a client may not read. It is for HTTP, where
// a request is about few.
func (s *Server) allowed(id string, names []string) error {
	if s.opts.Policy == nil {
		return nil
	}
	policy := s.opts.Policy()
	for _, name := range names {
		if !policy.Allows(id, name) {
			s.opts.Refused(refusedRead)
			s.logRefusal("client may not read a service", "id", sanitize.Shorten(id, ledger.MaxNode), "service", sanitize.Shorten(name, ledger.MaxNode))
			return fmt.Errorf("%q may not read service %q: the policy of this EDS server does not allow it", sanitize.Shorten(id, ledger.MaxNode), sanitize.Shorten(name, ledger.MaxNode))
		}
	}
	return nil
}

// peerOf is the address of a stream's client, and its TLS; nil without.
func peerOf(ctx context.Context) (address string, state *tls.ConnectionState) {
	p, ok := peer.FromContext(ctx)
	if !ok {
		return "", nil
	}
	if info, ok := p.AuthInfo.(credentials.TLSInfo); ok {
		state = &info.State
	}
	return p.Addr.String(), state
}

// named returns the id in a client's certificate; "" without a certificate. A certificate
// without a name has no id that a policy could list. One with several names has none
// either, and is refused.
func (s *Server) named(state *tls.ConnectionState) (string, error) {
	id, err := certs.ID(state)
	if errors.Is(err, certs.ErrNoName) {
		return unnamed, nil
	}
	if err != nil {
		s.opts.Refused(refusedCert)
	}
	return id, err
}

// unnamed is the id of a client whose certificate names none. The node id that the client sends
// must not be used instead.
const unnamed = "(no name in the certificate)"
