package security

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/envoy"
	"github.com/rollcall-fleet/rollcall/internal/certs"
)

// clientTLSConfig returns the TLS configuration of a client with such a certificate, which keeps its
// connections open.
func clientTLSConfig(l *harness.Secured, leaf certs.Leaf) (*http.Client, *tls.Config) {
	l.T.Helper()
	cert, key, err := l.CA.Issue(leaf)
	must.NoError(l.T, err)
	pair := must.Get(tls.X509KeyPair(cert, key))(l.T)
	pool := x509.NewCertPool()
	pool.AppendCertsFromPEM(l.CA.PEM)
	config := &tls.Config{RootCAs: pool, Certificates: []tls.Certificate{pair}}
	return &http.Client{Transport: &http.Transport{TLSClientConfig: config}}, config
}

func getAs(l *harness.Secured, client *http.Client, token, path string) (*http.Response, error) {
	req, err := http.NewRequestWithContext(l.T.Context(), http.MethodGet, "https://"+l.Addresses.HTTP+path, nil)
	if err != nil {
		return nil, err
	}
	if token != "" {
		req.Header.Set("Authorization", "Bearer "+token)
	}
	return client.Do(req)
}

// ended waits until the server ends the stream.
func ended(t *testing.T, what string, body io.ReadCloser) {
	t.Helper()
	defer body.Close()
	over := make(chan error, 1)
	go func() {
		_, err := io.Copy(io.Discard, body)
		over <- err
	}()
	select {
	case <-over:
	case <-time.After(harness.Timeout):
		t.Errorf("%s goes on", what)
	}
}

func TestRevokedTokenReceivesNoMoreEvents(t *testing.T) {
	harness.Parallel(t)
	l := harness.NewSecured(t)
	l.Start(envoy.GRPC)
	client, _ := clientTLSConfig(l, certs.Leaf{Name: "unknown client"})
	resp, err := getAs(l, client, l.Token, "/events")
	must.NoError(t, err)
	if resp.StatusCode != http.StatusOK {
		t.Fatalf("status %d", resp.StatusCode)
	}
	l.Write(l.Path("tokens"), []byte(harness.UnrelatedTokens(t)))
	ended(t, "a stream of events whose token was revoked", resp.Body)
}

// The server checks the token before it reads the body, which may be slow.
func TestRevokedTokenCannotFinishASlowRequest(t *testing.T) {
	harness.Parallel(t)
	l := harness.NewSecured(t)
	l.Start(envoy.GRPC)
	client, _ := clientTLSConfig(l, certs.Leaf{Name: "unknown client"})
	body, write := io.Pipe()
	t.Cleanup(func() { _ = body.Close() })
	req := must.Get(http.NewRequestWithContext(t.Context(), http.MethodPost, "https://"+l.Addresses.HTTP+"/edsservice/stolen", body))(t)
	req.Header.Set("Authorization", "Bearer "+l.Token)
	req.Header.Set("Content-Type", "application/json")
	// The client sends the body only after "100 Continue", which the server sends once it has accepted the token.
	req.Header.Set("Expect", "100-continue")
	client.Transport.(*http.Transport).ExpectContinueTimeout = harness.Timeout
	answered := make(chan int, 1)
	go func() {
		resp, err := client.Do(req)
		if err != nil {
			t.Error(err)
			close(answered)
			return
		}
		_ = resp.Body.Close()
		answered <- resp.StatusCode
	}()
	if _, err := io.WriteString(write, `{"hosts":[{"ip_address":"10.9.9.9","port":666,"tags":{}}]`); err != nil {
		t.Fatalf("the request ended with status %d while its token was valid: %v", <-answered, err)
	}
	l.Write(l.Path("tokens"), []byte(harness.UnrelatedTokens(t)))
	l.Eventually("the server has noticed", func(context.Context) error {
		if len(answered) == 0 && !strings.Contains(l.Processes()[0].Log(), "request ended: its token") {
			return errors.New("the request continues")
		}
		return nil
	})
	_, _ = io.WriteString(write, "}") // fails if it was answered
	_ = write.Close()
	if status := <-answered; status < http.StatusBadRequest {
		t.Errorf("status %d after the token was revoked", status)
	}
}

func TestExpiredCertificateCannotMakeChanges(t *testing.T) {
	harness.Parallel(t)
	l := harness.NewSecured(t)
	l.Start(envoy.GRPC, "--http-operators", "ops")
	const life = 10 * time.Second // on a busy machine a request can take some of them
	began := time.Now()
	client, _ := clientTLSConfig(l, certs.Leaf{Name: "ops", Validity: life})
	status := func() (int, error) {
		resp, err := getAs(l, client, "", "/members")
		if err != nil {
			return 0, err
		}
		_, _ = io.Copy(io.Discard, resp.Body)
		_ = resp.Body.Close()
		return resp.StatusCode, nil
	}
	if got, err := status(); got != http.StatusOK {
		t.Fatalf("status %d, %v while it is good", got, err)
	}
	resp, err := getAs(l, client, "", "/events")
	must.NoError(t, err)
	ended(t, "a stream of events whose certificate has expired", resp.Body)
	time.Sleep(time.Until(began.Add(life + time.Second))) // The certificate must have expired.
	// On a connection from before it is 401; a new one is refused.
	if got, err := status(); got != http.StatusUnauthorized && (err == nil || !strings.Contains(err.Error(), "expired certificate")) {
		t.Errorf("status %d, %v once it has expired", got, err)
	}
}

// An Envoy reads its certificate only when it starts.
func TestStreamOutlivesItsCertificateUnlessCutExpiredIsSet(t *testing.T) {
	harness.Parallel(t)
	for _, cut := range []bool{false, true} {
		t.Run(fmt.Sprintf("cut %v", cut), func(t *testing.T) {
			harness.Parallel(t)
			l := harness.NewSecured(t)
			l.Start(envoy.GRPC, fmt.Sprintf("--xds-cut-expired=%v", cut))
			_, config := clientTLSConfig(l, certs.Leaf{Name: "envoy", ID: certs.EnvoyID, Validity: 10 * time.Second}) // as above
			stream := must.Get(harness.OpenEDSStream(harness.Context(t), t, l.Addresses.XDS, config))(t)
			must.NoError(t, stream.Send(harness.EDSRequest(l.Service)))
			must.Get(stream.Recv())(t)
			answer := make(chan error, 1)
			go func() {
				_, err := stream.Recv()
				answer <- err
			}()
			if cut {
				if err := <-answer; status.Code(err) != codes.Unauthenticated {
					t.Errorf("it ends with %v", err)
				}
				return
			}
			l.Eventually("it is shown", func(ctx context.Context) error {
				n, err := harness.Metric(ctx, l.API, "rollcall_xds_clients_certificate_expired")
				if err == nil && n != 1 {
					err = errors.New("no client is counted")
				}
				return err
			})
			select {
			case err := <-answer:
				t.Errorf("it ends with %v", err)
			case <-time.After(time.Second):
			}
		})
	}
}
