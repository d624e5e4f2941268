package routing

import (
	"context"
	"crypto"
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/rsa"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/envoy"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

// listHTTPSEndpoint makes a loopback port the endpoint of a service whose protocol is https.
func listHTTPSEndpoint(h *harness.Fleet, service string, port int) {
	h.T.Helper()
	h.RequestWithHeaders(http.StatusOK, http.MethodPatch, "/edsservice/"+service+"?ahead=true", `{"protocol":"https"}`)
	h.RequestWithHeaders(http.StatusCreated, http.MethodPost, "/edsservice/"+service, localfleet.HostList(port))
}

// serveTLS starts an application with a self-signed certificate for key, and returns its port.
func serveTLS(t *testing.T, key crypto.Signer, config *tls.Config) int {
	t.Helper()
	template := &x509.Certificate{NotAfter: time.Now().Add(time.Hour)}
	der := must.Get(x509.CreateCertificate(rand.Reader, template, template, key.Public(), key))(t)
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	server.TLS = config
	server.TLS.Certificates = []tls.Certificate{{Certificate: [][]byte{der}, PrivateKey: key}}
	server.StartTLS()
	t.Cleanup(server.Close)
	return server.Listener.Addr().(*net.TCPAddr).Port
}

func TestEnvoyReachesHTTPSEndpointsWithLessCommonKeysCurvesAndCiphers(t *testing.T) {
	harness.Parallel(t)
	h := harness.New(t)
	h.AddEDS()
	h.AddDynamicEnvoy(envoy.DeltaADS)
	ecdsaKey := func(curve elliptic.Curve) crypto.Signer { return must.Get(ecdsa.GenerateKey(curve, rand.Reader))(t) }
	rsaKey := must.Get(rsa.GenerateKey(rand.Reader, 2048))(t)
	_, edwardsKey, err := ed25519.GenerateKey(rand.Reader)
	must.NoError(t, err)
	ports := map[string]int{
		"ed25519":    serveTLS(t, edwardsKey, &tls.Config{}),
		"p521":       serveTLS(t, ecdsaKey(elliptic.P521()), &tls.Config{}),
		"p384-tls12": serveTLS(t, ecdsaKey(elliptic.P384()), &tls.Config{MaxVersion: tls.VersionTLS12}),
		"curve-p384": serveTLS(t, rsaKey, &tls.Config{CurvePreferences: []tls.CurveID{tls.CurveP384}}),
		"curve-p521": serveTLS(t, rsaKey, &tls.Config{CurvePreferences: []tls.CurveID{tls.CurveP521}}),
		"cbc": serveTLS(t, rsaKey, &tls.Config{
			MaxVersion: tls.VersionTLS12, CipherSuites: []uint16{tls.TLS_ECDHE_RSA_WITH_AES_256_CBC_SHA},
		}),
	}
	for service, port := range ports {
		listHTTPSEndpoint(h, service, port)
	}
	for service := range ports {
		h.AwaitProxied(service, "/", http.StatusOK, "")
	}
}

func TestRequestWaitsForTheHandshakeOfABusyHTTPSEndpoint(t *testing.T) {
	harness.Parallel(t)
	h := harness.New(t)
	h.AddEDS()
	h.AddDynamicEnvoy(envoy.DeltaADS)
	key := must.Get(ecdsa.GenerateKey(elliptic.P256(), rand.Reader))(t)
	listHTTPSEndpoint(h, "busy", serveTLS(t, key, &tls.Config{
		GetConfigForClient: func(*tls.ClientHelloInfo) (*tls.Config, error) {
			time.Sleep(4 * time.Second) // This is longer than an attempt at a lost machine may take.
			return nil, nil
		},
	}))
	h.AwaitProxied("busy", "/", http.StatusOK, "")
}

func TestAttemptAtALostHTTPSEndpointEndsBeforeTheHandshakeTimeout(t *testing.T) {
	harness.Parallel(t)
	h := harness.New(t)
	h.AddEDS()
	h.AddDynamicEnvoy(envoy.DeltaADS)
	listHTTPSEndpoint(h, "lost", listenWithFullQueue(t))
	// Envoy calls it a failure if Linux gives up, and a timeout if Envoy does. Four timeouts would take two minutes.
	h.Eventually("a failed connection", func(ctx context.Context) error {
		a := h.Client.WithHost("lost").WithTimeout(harness.Timeout).Get(ctx)
		if !strings.Contains(a.Body, "remote connection failure") {
			return fmt.Errorf("status %d, body %q, error %v", a.Status, a.Body, a.Err)
		}
		t.Logf("four attempts took %s", a.Received.Sub(a.Sent))
		return nil
	})
}
