package security

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/testfleet"
	"github.com/rollcall-fleet/rollcall/envoy"
	"github.com/rollcall-fleet/rollcall/internal/certs"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

// servedCommonName returns the common name of the certificate that a port currently uses.
func servedCommonName(l *harness.Secured, addr string) (string, error) {
	conn, err := tls.Dial("tcp", addr, &tls.Config{InsecureSkipVerify: true}) // the test only reads the certificate
	if err != nil {
		return "", err
	}
	defer conn.Close()
	return conn.ConnectionState().PeerCertificates[0].Subject.CommonName, nil
}

func TestACertificateRotatedUnderLoadFailsNoRequest(t *testing.T) {
	harness.Parallel(t)
	for _, api := range envoy.APIs() {
		t.Run(string(api), func(t *testing.T) {
			harness.Parallel(t)
			l := harness.NewSecured(t)
			l.Start(api)
			one := l.AddUpstream()
			l.AwaitUpstreams(one)
			before := connectedSince(l)

			load := l.StartLoad()
			for i := range 3 {
				name := fmt.Sprintf("rotated %d", i)
				l.Issue("eds", certs.Leaf{Name: name, Hosts: []string{"127.0.0.1"}})
				for _, addr := range []string{l.Addresses.HTTP, l.Addresses.XDS} {
					l.Eventually("the new certificate", func(context.Context) error {
						got, err := servedCommonName(l, addr)
						if err == nil && got != name {
							err = fmt.Errorf("%s serves %q, not %q", addr, got, name)
						}
						return err
					})
				}
			}
			two := l.AddUpstream()
			l.AwaitUpstreams(one, two)
			l.AssertNoFailures(load)
			if after := connectedSince(l); api != envoy.REST && after != before {
				t.Errorf("the stream of %s was dropped, there is one of %s", before, after)
			}
		})
	}
}

// connectedSince returns when the only xDS client connected.
func connectedSince(l *harness.Secured) time.Time {
	l.T.Helper()
	var list struct {
		Clients []struct{ Connected time.Time }
	}
	if err := l.API.Get(harness.Context(l.T), "/clients", &list); err != nil || len(list.Clients) != 1 {
		l.T.Fatalf("clients %+v, error %v", list, err)
	}
	return list.Clients[0].Connected
}

func TestAnEnvoyReadsOnlyWhatThePolicySays(t *testing.T) {
	harness.Parallel(t)
	for _, api := range []envoy.API{envoy.REST, envoy.DeltaADS} {
		t.Run(string(api), func(t *testing.T) {
			harness.Parallel(t)
			l := harness.NewSecured(t)
			l.Write(l.Path("policy"), []byte("envoy: [myservice]\n")) // its node id, which is not checked
			l.Start(api, "--xds-policy", l.Path("policy"))
			one := l.AddUpstream()
			l.AwaitListed(one)
			const refused = `rollcall_refused_total{reason="xds_policy"}`
			l.Eventually("envoy asks and is refused", func(ctx context.Context) error {
				n, err := harness.Metric(ctx, l.API, refused)
				if err == nil && n < 1 {
					err = errors.New("no refusal is counted")
				}
				return err
			})
			l.AwaitNoUpstreams()
			l.Write(l.Path("policy"), []byte(certs.EnvoyID+": [myservice]\n"))
			l.AwaitUpstreams(one)
		})
	}
}

func TestSecuredServerRejectsUnknownClients(t *testing.T) {
	harness.Parallel(t)
	l := harness.NewSecured(t)
	l.Start(envoy.GRPC)
	l.RequestService(201, "POST", localfleet.HostList(1))
	pool := x509.NewCertPool()
	pool.AppendCertsFromPEM(l.CA.PEM)
	stranger := localfleet.NewAPI(l.Addresses.HTTP)
	testfleet.UseTLS(stranger, &tls.Config{RootCAs: pool}, "")
	for path, want := range map[string]int{"/healthz": 200, "/": 200, "/members": 401, "/v1/registration/myservice": 401} {
		if _, err := stranger.Expect(harness.Context(t), want, http.MethodGet, path, ""); err != nil {
			t.Error(err)
		}
	}
	if _, err := localfleet.NewAPI(l.Addresses.HTTP).Expect(harness.Context(t), 400, "GET", "/members", ""); err != nil {
		t.Errorf("plain HTTP: %v", err)
	}
}

// The commands authenticate with a token or a certificate, and the audit has that name.
func TestCommandsAuthenticateToASecuredServer(t *testing.T) {
	harness.Parallel(t)
	l := harness.NewSecured(t)
	l.Issue("ann", certs.Leaf{Name: "ann"})
	l.Write(l.Path("olaf.token"), []byte(l.Token+"\n"))
	l.Start(envoy.GRPC, "--http-viewers", "ann")
	server := []string{"--server", "https://" + l.Addresses.HTTP, "--ca", l.Files.PeerCA}
	ask := func(want int, says string, args ...string) {
		t.Helper()
		if code, out := harness.Rollcall(t, append(args, server...)...); code != want || !strings.Contains(out, says) {
			t.Errorf("%q: exit code %d, want %d with %q:\n%s", args, code, want, says, out)
		}
	}
	olaf, ann := []string{"--token-file", l.Path("olaf.token")}, []string{"--cert", l.Path("ann.pem"), "--key", l.Path("ann-key.pem")}
	drain := []string{"drain", l.Service, "127.0.0.1:9", "--ahead"} // there is no such endpoint
	ask(1, "authentication is required", "members")
	ask(0, "eds", append([]string{"members"}, ann...)...)
	ask(1, "want role operator", append(drain, ann...)...)
	ask(0, "", append(drain, olaf...)...)
	ask(0, "olaf", append([]string{"overrides"}, olaf...)...)
	server = []string{"--server", "http://192.0.2.1:8080"}
	ask(2, "in the clear", append([]string{"members"}, olaf...)...)
}

func TestRefusalOfAnUnprotectedAddressNamesTheFlagThatSecuresIt(t *testing.T) {
	harness.Parallel(t)
	for flag, lock := range map[string]string{"--http": "--http-tokens", "--xds": "--xds-client-ca", "--gossip": "--gossip-key-file"} {
		code, out := harness.Rollcall(t, "eds", flag, "192.0.2.1:0", "--data-dir", t.TempDir())
		if code != 2 || !strings.Contains(out, lock) || !strings.Contains(out, "--insecure") {
			t.Errorf("%s: exit code %d:\n%s", flag, code, out)
		}
	}
	for _, args := range [][]string{
		{"upstream", "-p", "0", "--address", "192.0.2.1"},
		{"upstream", "-p", "0", "--advertise", "192.0.2.1:7946"},
		{"run", "--service", "s", "--port", "1", "--gossip", "192.0.2.1:0", "--", "true"},
		{"register", "--service", "s", "--address", "127.0.0.1:1", "--gossip", "192.0.2.1:0"},
	} {
		if code, out := harness.Rollcall(t, args...); code != 2 || !strings.Contains(out, "--gossip-key-file") {
			t.Errorf("%q: exit code %d:\n%s", args, code, out)
		}
	}
}
