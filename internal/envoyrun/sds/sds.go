// Package sds passes certificates to a local Envoy with the secret discovery service (SDS). Envoy can also reload
// certificates from files, but each then takes two inotify instances. Linux allows a user 128 by default, and Envoy
// aborts when they run out.
//
// The server has no authentication, so it must listen on a Unix socket that only Envoy's user can reach.
package sds

import (
	"bytes"
	"context"
	"maps"
	"net"
	"slices"
	"strconv"
	"sync"

	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	tlsv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/transport_sockets/tls/v3"
	discoveryv3 "github.com/envoyproxy/go-control-plane/envoy/service/discovery/v3"
	secretv3 "github.com/envoyproxy/go-control-plane/envoy/service/secret/v3"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/types/known/anypb"
)

// Secret is a certificate chain and its private key, both in PEM.
type Secret struct{ Chain, Key []byte }

func (s Secret) equal(o Secret) bool {
	return bytes.Equal(s.Chain, o.Chain) && bytes.Equal(s.Key, o.Key)
}

// Server serves secrets by name. Its methods are safe for concurrent use.
type Server struct {
	secretv3.UnimplementedSecretDiscoveryServiceServer

	mu       sync.Mutex
	secrets  map[string]Secret // The map is replaced, never modified.
	rejected map[string]bool   // The names of the secrets whose current version Envoy has rejected.
	changed  chan struct{}     // Closed and replaced by Set.
}

// New returns a Server without secrets.
func New() *Server {
	return &Server{rejected: make(map[string]bool), changed: make(chan struct{})}
}

// Set replaces all secrets. Envoy keeps a secret that is no longer listed for as long as a draining listener uses it.
// The caller must not modify the map afterwards.
func (s *Server) Set(secrets map[string]Secret) {
	s.mu.Lock()
	defer s.mu.Unlock()
	maps.DeleteFunc(s.rejected, func(name string, _ bool) bool { return !secrets[name].equal(s.secrets[name]) })
	s.secrets = secrets
	close(s.changed)
	s.changed = make(chan struct{})
}

// Rejected returns the sorted names of the secrets that Envoy has rejected (NACKed). Envoy's reason is left out, because
// it may quote the secret.
func (s *Server) Rejected() []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Sorted(maps.Keys(s.rejected))
}

// Serve accepts Envoy's connections until ctx is done, and closes lis.
func (s *Server) Serve(ctx context.Context, lis net.Listener) error {
	server := grpc.NewServer(grpc.WaitForHandlers(true))
	secretv3.RegisterSecretDiscoveryServiceServer(server, s)
	defer server.Stop()
	defer context.AfterFunc(ctx, server.Stop)()
	if err := server.Serve(lis); ctx.Err() == nil {
		return err
	}
	return nil
}

// subscription is the state of one stream. Envoy opens a stream for each secret.
type subscription struct {
	typeURL string
	names   []string
	sent    map[string]Secret // The secrets in the last response.
	version int               // The number of responses so far, which is also the nonce of the last one.
}

// StreamSecrets implements the state-of-the-world variant of SDS.
func (s *Server) StreamSecrets(stream secretv3.SecretDiscoveryService_StreamSecretsServer) error {
	ctx, cancel := context.WithCancel(stream.Context())
	defer cancel()
	requests := make(chan *discoveryv3.DiscoveryRequest)
	// gRPC interrupts Recv only after this handler has returned, so the handler cannot wait for the goroutine.
	go func() {
		defer cancel()
		for {
			request, err := stream.Recv()
			if err != nil {
				return
			}
			select {
			case requests <- request:
			case <-ctx.Done():
				return
			}
		}
	}()
	var sub subscription
	for {
		current, changed := s.lookup(sub.names)
		if len(current) > 0 && !maps.EqualFunc(current, sub.sent, Secret.equal) {
			if err := sub.send(stream, current); err != nil {
				return err
			}
		}
		select {
		case <-ctx.Done():
			return nil
		case <-changed:
		case request := <-requests:
			sub.typeURL = request.GetTypeUrl()
			sub.names = request.GetResourceNames()
			if request.GetErrorDetail() != nil && request.GetResponseNonce() == strconv.Itoa(sub.version) {
				s.recordRejection(sub.sent)
			}
		}
	}
}

// lookup returns those of the named secrets that exist, and a channel that is closed when they may have changed.
func (s *Server) lookup(names []string) (map[string]Secret, <-chan struct{}) {
	s.mu.Lock()
	defer s.mu.Unlock()
	found := make(map[string]Secret, len(names))
	for _, name := range names {
		if secret, exists := s.secrets[name]; exists {
			found[name] = secret
		}
	}
	return found, s.changed
}

func (s *Server) recordRejection(sent map[string]Secret) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for name, secret := range sent {
		if secret.equal(s.secrets[name]) {
			s.rejected[name] = true
		}
	}
}

func (sub *subscription) send(stream secretv3.SecretDiscoveryService_StreamSecretsServer, secrets map[string]Secret) error {
	sub.sent = secrets
	sub.version++
	version := strconv.Itoa(sub.version)
	response := &discoveryv3.DiscoveryResponse{TypeUrl: sub.typeURL, VersionInfo: version, Nonce: version}
	for name, secret := range secrets {
		resource, err := anypb.New(&tlsv3.Secret{Name: name, Type: &tlsv3.Secret_TlsCertificate{
			TlsCertificate: &tlsv3.TlsCertificate{CertificateChain: inline(secret.Chain), PrivateKey: inline(secret.Key)},
		}})
		if err != nil {
			return err
		}
		response.Resources = append(response.Resources, resource)
	}
	return stream.Send(response)
}

func inline(content []byte) *corev3.DataSource {
	return &corev3.DataSource{Specifier: &corev3.DataSource_InlineBytes{InlineBytes: content}}
}
