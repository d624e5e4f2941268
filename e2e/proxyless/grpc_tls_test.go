package proxyless

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/health"
	healthv1 "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/status"

	"github.com/rollcall-fleet/rollcall/e2e/callers"
	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/docs"
	"github.com/rollcall-fleet/rollcall/e2e/harness/grpcapps"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/envoy"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

// The subtests are the rows of the table under "A gRPC server that uses TLS".
func TestGRPCServerWithTLSIsReachedAsDocumented(t *testing.T) {
	harness.Parallel(t)
	built, h := grpcapps.Build(t, callers.Go), harness.New(t)
	h.AddEDS()
	address, certFile := startTLSServer(t, "payments")
	h.StartRollcall(t.TempDir(), "register", "--service", "payments", "--address", address, "--health", "tcp",
		"--join", h.Addresses.Gossip, "--fleet", h.Pool)
	h.AwaitServedCount("payments", 1)
	tcpPort := localfleet.LoopbackAddr(harness.FreePort(t))
	h.AddDynamicEnvoy(envoy.DeltaADS, "--tcp", tcpPort+"=payments")

	t.Run("without a proxy", func(t *testing.T) {
		withTLS := strings.NewReplacer("credentials/insecure", "credentials", "insecure.NewCredentials()", "credentials.NewTLS(nil)")
		file := filepath.Join(t.TempDir(), "client.go")
		must.NoError(t, os.WriteFile(file, []byte(withTLS.Replace(docs.CodeBlockWith(t, docs.GRPCPage, "go", "xds:///"))), 0o600))
		program := must.Get(built.PrepareCommand(t.Context(), callers.Go, file))(t)
		o := grpcapps.CallerOptions(h, append([]string{"env", "SSL_CERT_FILE=" + certFile}, program...))
		o.Target = ""
		if out, err := callers.Shell(harness.Context(t), o).CombinedOutput(); err != nil || !strings.Contains(string(out), "SERVING") {
			t.Errorf("%v, and the answer is %q", err, out)
		}
	})
	t.Run("through a TCP port", func(t *testing.T) {
		creds := must.Get(credentials.NewClientTLSFromFile(certFile, ""))(t)
		harness.Eventually(t, func(ctx context.Context) error { return checkPayments(ctx, tcpPort, creds) })
	})
	t.Run("through an HTTP route", func(t *testing.T) {
		for _, protocol := range []string{"h2", "https"} {
			h.AwaitOutput(0, nil, "set", "payments", "--protocol", protocol, "--wait")
			if err := checkPayments(harness.Context(t), h.Addresses.Listener, insecure.NewCredentials()); status.Code(err) != codes.Unavailable {
				t.Errorf("with the protocol %s, the call returns %v, want the code Unavailable", protocol, err)
			}
		}
	})
}

// checkPayments calls the health service of payments at an address of Envoy.
func checkPayments(ctx context.Context, address string, creds credentials.TransportCredentials) error {
	conn, err := grpc.NewClient(address, grpc.WithTransportCredentials(creds), grpc.WithAuthority("payments"))
	if err != nil {
		return err
	}
	defer conn.Close()
	_, err = healthv1.NewHealthClient(conn).Check(ctx, &healthv1.HealthCheckRequest{})
	return err
}

// startTLSServer serves gRPC's health service with a self-signed certificate for name.
func startTLSServer(t *testing.T, name string) (address, certFile string) {
	t.Helper()
	private := must.Get(ecdsa.GenerateKey(elliptic.P256(), rand.Reader))(t)
	template := &x509.Certificate{DNSNames: []string{name}, NotAfter: time.Now().Add(time.Hour)}
	der := must.Get(x509.CreateCertificate(rand.Reader, template, template, private.Public(), private))(t)
	certFile = filepath.Join(t.TempDir(), "cert.pem")
	must.NoError(t, os.WriteFile(certFile, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}), 0o600))

	cert := tls.Certificate{Certificate: [][]byte{der}, PrivateKey: private}
	server := grpc.NewServer(grpc.Creds(credentials.NewServerTLSFromCert(&cert)))
	healthv1.RegisterHealthServer(server, health.NewServer())
	listener := must.Get(new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0"))(t)
	served := make(chan error, 1)
	go func() { served <- server.Serve(listener) }()
	t.Cleanup(func() {
		server.Stop()
		<-served
	})
	return listener.Addr().String(), certFile
}
