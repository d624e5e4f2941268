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

// The reasons for rejecting a client or a request, as reported to Options.Refused. refusedNameLimit means that the
// requested resource names are too many or too long, and refusedMemoryLimit that the memory for reading requests or
// headers is used up.
const (
	refusedTooManyClients = "xds_clients"
	refusedNameLimit      = "xds_names"
	refusedPolicy         = "xds_policy"
	refusedCert           = "xds_certificate"
	refusedMemoryLimit    = "request_bytes"
	refusedInvalidNode    = "xds_node"

	refusedHandshake = "xds_tls"
)

// Refusals lists every reason that Options.Refused can be called with.
var Refusals = []string{
	refusedTooManyClients, refusedNameLimit, refusedPolicy, refusedCert,
	refusedMemoryLimit, refusedInvalidNode, refusedHandshake,
}

// Policy decides which services each client may read. A Policy is immutable, so a policy change is detected by
// comparing values.
type Policy interface {
	// Allows reports whether the client with the given ID may read a service, where "*" means all services. The ID is
	// the SPIFFE ID or common name in the client's certificate. For a client without a certificate, it is the node ID
	// that the client sends.
	Allows(id, service string) bool
}

// authorize returns an error for the first of names that the client may not read. It is used for REST requests, which
// are rejected as a whole. A gRPC stream often carries all of a client's services, so it stays open and only gets no
// endpoints for the forbidden service (see authorizer.go).
func (s *Server) authorize(id string, names []string) error {
	if s.opts.Policy == nil {
		return nil
	}
	policy := s.opts.Policy()
	for _, name := range names {
		if !policy.Allows(id, name) {
			s.opts.Refused(refusedPolicy)
			// The limit on the length of node IDs also serves to keep other text from a client short.
			s.logRefusal("client may not read a service",
				"id", sanitize.Shorten(id, ledger.MaxNode), "service", sanitize.Shorten(name, ledger.MaxNode))
			return fmt.Errorf("%q may not read service %q: the policy of this EDS server does not allow it",
				sanitize.Shorten(id, ledger.MaxNode), sanitize.Shorten(name, ledger.MaxNode))
		}
	}
	return nil
}

// peerOf returns the address of a stream's client and its TLS state, which is nil without TLS.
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

// certificateID returns the ID in a client's certificate, or "" if there is no certificate. A certificate without a
// name yields unnamedCertID, and a certificate with several names is rejected.
func (s *Server) certificateID(state *tls.ConnectionState) (string, error) {
	id, err := certs.ID(state)
	if errors.Is(err, certs.ErrNoName) {
		return unnamedCertID, nil
	}
	if err != nil {
		s.opts.Refused(refusedCert)
	}
	return id, err
}

// unnamedCertID is the ID of a client whose certificate contains no name. The node ID must not be used in its place,
// because the client chooses that freely.
const unnamedCertID = "(no name in the certificate)"
