package sds_test

import (
	"context"
	"net"
	"slices"
	"sync"
	"testing"
	"testing/synctest"

	tlsv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/transport_sockets/tls/v3"
	discoveryv3 "github.com/envoyproxy/go-control-plane/envoy/service/discovery/v3"
	secretv3 "github.com/envoyproxy/go-control-plane/envoy/service/secret/v3"
	"google.golang.org/genproto/googleapis/rpc/status"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/test/bufconn"

	"github.com/rollcall-fleet/rollcall/internal/envoyrun/sds"
)

func TestRejectedSecretIsReportedAndNotSentAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		check := func(err error) {
			t.Helper()
			if err != nil {
				t.Fatal(err)
			}
		}
		server, lis := sds.New(), bufconn.Listen(1<<16)
		ctx, cancel := context.WithCancel(t.Context())
		var wg sync.WaitGroup
		defer wg.Wait()
		defer cancel()
		wg.Go(func() { _ = server.Serve(ctx, lis) })
		conn, err := grpc.NewClient("passthrough:sds", grpc.WithTransportCredentials(insecure.NewCredentials()),
			grpc.WithContextDialer(func(ctx context.Context, _ string) (net.Conn, error) { return lis.DialContext(ctx) }))
		check(err)
		defer conn.Close()
		stream, err := secretv3.NewSecretDiscoveryServiceClient(conn).StreamSecrets(ctx)
		check(err)
		expectKey := func(want string) (nonce string) {
			t.Helper()
			response, err := stream.Recv()
			check(err)
			var secret tlsv3.Secret
			check(response.GetResources()[0].UnmarshalTo(&secret))
			if got := string(secret.GetTlsCertificate().GetPrivateKey().GetInlineBytes()); got != want {
				t.Fatalf("received the key %q, want %q", got, want)
			}
			return response.GetNonce()
		}

		names := []string{"shop"}
		check(stream.Send(&discoveryv3.DiscoveryRequest{ResourceNames: names}))
		server.Set(map[string]sds.Secret{"shop": {Key: []byte("bad")}})
		nonce := expectKey("bad")
		check(stream.Send(&discoveryv3.DiscoveryRequest{ResourceNames: names, ResponseNonce: nonce, ErrorDetail: &status.Status{}}))
		server.Set(map[string]sds.Secret{"shop": {Key: []byte("bad")}, "cart": {Key: []byte("other")}})
		synctest.Wait()
		if got := server.Rejected(); !slices.Equal(got, names) {
			t.Errorf("the rejected secrets are %q, want %q", got, names)
		}

		server.Set(map[string]sds.Secret{"shop": {Key: []byte("good")}})
		expectKey("good")
		if got := server.Rejected(); len(got) > 0 {
			t.Errorf("%q is still rejected after it was replaced", got)
		}
	})
}
