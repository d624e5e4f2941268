package security

import (
	"crypto/tls"
	"crypto/x509"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/envoyproxy/go-control-plane/pkg/resource/v3"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/envoy"
	"github.com/rollcall-fleet/rollcall/internal/certs"
)

// tryReading returns the errors of a client with this certificate at both ports: nil if it can read
// endpoints.
func tryReading(l *harness.Secured, config *tls.Config) (httpStatus int, grpcErr, httpErr error) {
	l.T.Helper()
	ctx := harness.Context(l.T)
	stream, grpcErr := harness.OpenEDSStream(ctx, l.T, l.Addresses.XDS, config)
	if grpcErr == nil {
		_ = stream.Send(harness.EDSRequest(l.Service)) // Recv returns the error
		_, grpcErr = stream.Recv()
	}
	client := &http.Client{Transport: &http.Transport{TLSClientConfig: config, DisableKeepAlives: true}}
	body := `{"node":{"id":"attacker"},"resource_names":["` + l.Service + `"],"type_url":"` + resource.EndpointType + `"}`
	req := must.Get(http.NewRequestWithContext(ctx, http.MethodPost, "https://"+l.Addresses.HTTP+"/v3/discovery:endpoints", strings.NewReader(body)))(l.T)
	req.Header.Set("Content-Type", "application/json")
	resp, httpErr := client.Do(req)
	if httpErr == nil {
		_, _ = io.Copy(io.Discard, resp.Body)
		_ = resp.Body.Close()
		httpStatus = resp.StatusCode
	}
	return httpStatus, grpcErr, httpErr
}

func TestOnlyValidClientCertificatesAreAccepted(t *testing.T) {
	harness.Parallel(t)
	l := harness.NewSecured(t)
	l.Start(envoy.GRPC)
	one := l.AddUpstream()
	l.AwaitUpstreams(one)
	pool := x509.NewCertPool()
	pool.AppendCertsFromPEM(l.CA.PEM)
	with := func(ca *certs.CA, leaf certs.Leaf) *tls.Config {
		config := &tls.Config{RootCAs: pool}
		if ca == nil {
			return config
		}
		certPEM, keyPEM, err := ca.Issue(leaf)
		if err != nil {
			t.Fatal(err)
		}
		pair := must.Get(tls.X509KeyPair(certPEM, keyPEM))(t)
		// The client sends its certificate even if the server does not list its issuer.
		config.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return &pair, nil }
		return config
	}
	wrong, err := certs.NewCA("test CA", 0) // with the same name
	must.NoError(t, err)
	envoyLeaf := certs.Leaf{Name: "envoy", ID: certs.EnvoyID}
	expired := envoyLeaf
	expired.Validity = -time.Minute

	load := l.StartLoad()
	for name, bad := range map[string]*tls.Config{
		"of another CA": with(wrong, envoyLeaf),
		"expired":       with(l.CA, expired),
		"of a server":   with(l.CA, certs.Leaf{Name: "first", Hosts: []string{"127.0.0.1"}}),
	} {
		if status, grpcErr, httpErr := tryReading(l, bad); grpcErr == nil || httpErr == nil {
			t.Errorf("a certificate %s: gRPC error %v, HTTP error %v with status %d", name, grpcErr, httpErr, status)
		}
	}
	if status, grpcErr, _ := tryReading(l, with(nil, certs.Leaf{})); grpcErr == nil || status != http.StatusUnauthorized {
		t.Errorf("no certificate: gRPC error %v, HTTP status %d", grpcErr, status)
	}
	if status, grpcErr, httpErr := tryReading(l, with(l.CA, envoyLeaf)); grpcErr != nil || httpErr != nil || status != http.StatusOK {
		t.Errorf("a good certificate: gRPC error %v, HTTP error %v, status %d", grpcErr, httpErr, status)
	}
	l.AssertNoFailures(load)
}
