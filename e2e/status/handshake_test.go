package status

import (
	"fmt"
	"testing"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/envoy"
	"github.com/rollcall-fleet/rollcall/internal/certs"
)

func TestLogSaysWhyAnEnvoyCannotConnect(t *testing.T) {
	harness.Parallel(t)
	for name, tt := range map[string]struct {
		api  envoy.API
		args func(l *harness.Secured) []string
		says string
	}{
		"certificate of another CA": {envoy.ADS, func(l *harness.Secured) []string {
			return []string{"--tls-ca", l.Files.PeerCA, "--tls-cert", l.Path("stranger.pem"), "--tls-key", l.Path("stranger-key.pem")}
		}, "signed by another CA"},
		"trusts another CA": {envoy.DeltaADS, func(l *harness.Secured) []string {
			return []string{"--tls-ca", l.Path("other-ca.pem"), "--tls-cert", l.Path("envoy.pem"), "--tls-key", l.Path("envoy-key.pem")}
		}, "does not accept the certificate of this server"},
		"no TLS":           {envoy.GRPC, func(*harness.Secured) []string { return nil }, "does not use TLS"},
		"no TLS over REST": {envoy.REST, func(*harness.Secured) []string { return nil }, "does not use TLS"},
	} {
		t.Run(name, func(t *testing.T) {
			harness.Parallel(t)
			l := harness.NewSecured(t)
			other, err := certs.NewCA("other CA", 0)
			l.Write(l.Path("other-ca.pem"), must.Get(other, err)(t).PEM)
			ours := l.CA
			l.CA = other
			l.Issue("stranger", certs.Leaf{Name: "envoy", ID: certs.EnvoyID})
			l.CA = ours
			f := l.Files
			eds := l.AddEDS("--http-cert", f.Cert, "--http-key", f.Key, "--http-client-ca", f.PeerCA, "--http-tokens", l.Path("tokens"),
				"--xds-cert", f.Cert, "--xds-key", f.Key, "--xds-client-ca", f.PeerCA)
			if _, err := l.StartEnvoy(string(tt.api), tt.args(l)...); err != nil {
				t.Fatal(err)
			}
			l.AwaitLogLine(eds, "level=WARN", "client cannot connect", tt.says)
			reason := "xds_tls"
			if tt.api == envoy.REST {
				reason = "http_tls"
			}
			if n, err := harness.Metric(harness.Context(t), l.API, fmt.Sprintf("rollcall_refused_total{reason=%q}", reason)); err != nil || n < 1 {
				t.Errorf("%v are counted, error %v", n, err)
			}
		})
	}
}
