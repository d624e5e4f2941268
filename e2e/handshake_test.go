package e2e

import (
	"fmt"
	"testing"

	"github.com/rollcall-fleet/rollcall/envoy"
	"github.com/rollcall-fleet/rollcall/internal/certs"
)

func TestLogSaysWhyAnEnvoyCannotConnect(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		api  envoy.API
		args func(l *securedFleet) []string
		says string
	}{
		"certificate of another CA": {envoy.ADS, func(l *securedFleet) []string {
			return []string{"--tls-ca", l.files.PeerCA, "--tls-cert", l.at("stranger.pem"), "--tls-key", l.at("stranger-key.pem")}
		}, "signed by another CA"},
		"trusts another CA": {envoy.DeltaADS, func(l *securedFleet) []string {
			return []string{"--tls-ca", l.at("other-ca.pem"), "--tls-cert", l.at("envoy.pem"), "--tls-key", l.at("envoy-key.pem")}
		}, "does not accept the certificate of this server"},
		"no TLS":           {envoy.GRPC, func(*securedFleet) []string { return nil }, "does not use TLS"},
		"no TLS over REST": {envoy.REST, func(*securedFleet) []string { return nil }, "does not use TLS"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			l := newSecuredFleet(t)
			other, err := certs.NewCA("other CA", 0)
			l.write(l.at("other-ca.pem"), must(t, other, err).PEM)
			ours := l.ca
			l.ca = other
			l.issue("stranger", certs.Leaf{Name: "envoy", ID: certs.EnvoyID})
			l.ca = ours
			f := l.files
			eds := l.eds("--http-cert", f.Cert, "--http-key", f.Key, "--http-client-ca", f.PeerCA, "--http-tokens", l.at("tokens"),
				"--xds-cert", f.Cert, "--xds-key", f.Key, "--xds-client-ca", f.PeerCA)
			if _, err := l.StartEnvoy(string(tt.api), tt.args(l)...); err != nil {
				t.Fatal(err)
			}
			l.awaitLogLine(eds, "level=WARN", "client cannot connect", tt.says)
			reason := "xds_tls"
			if tt.api == envoy.REST {
				reason = "http_tls"
			}
			if n, err := l.metric(testContext(t, waitTimeout), fmt.Sprintf("rollcall_refused_total{reason=%q}", reason)); err != nil || n < 1 {
				t.Errorf("%v are counted, error %v", n, err)
			}
		})
	}
}
