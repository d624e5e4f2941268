package envoyrun

import (
	"crypto/tls"
	"encoding/pem"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/envoy"
	"github.com/rollcall-fleet/rollcall/internal/certs"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
	"github.com/rollcall-fleet/rollcall/internal/testutil/freeport"
)

func TestObstacleNamesTheFlag(t *testing.T) {
	plain, secured := httptest.NewServer(http.NotFoundHandler()), httptest.NewUnstartedServer(http.NotFoundHandler())
	secured.EnableHTTP2 = true
	secured.StartTLS()
	strict := httptest.NewUnstartedServer(http.NotFoundHandler())
	strict.EnableHTTP2, strict.TLS = true, &tls.Config{ClientAuth: tls.RequireAnyClientCert}
	strict.StartTLS()
	authority, err := certs.NewCA("test", 0)
	if err != nil {
		t.Fatal(err)
	}
	cert, key, err := authority.Issue(certs.Leaf{Name: "eds", Hosts: []string{"127.0.0.1"}, Validity: -time.Minute})
	if err != nil {
		t.Fatal(err)
	}
	pair, err := tls.X509KeyPair(cert, key)
	if err != nil {
		t.Fatal(err)
	}
	expired := httptest.NewUnstartedServer(http.NotFoundHandler())
	expired.EnableHTTP2, expired.TLS = true, &tls.Config{Certificates: []tls.Certificate{pair}}
	expired.StartTLS()
	for _, s := range []*httptest.Server{plain, secured, strict, expired} {
		s.Config.ErrorLog = nil
		defer s.Close()
	}
	closed, err := freeport.Get()
	if err != nil {
		t.Fatal(err)
	}
	ca := filepath.Join(t.TempDir(), "ca.pem")
	if err := os.WriteFile(ca, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: secured.Certificate().Raw}), 0o600); err != nil {
		t.Fatal(err)
	}
	trusted, another := envoy.TLS{CA: ca}, envoy.TLS{CA: filepath.Join(t.TempDir(), "ca.pem")}
	if err := os.WriteFile(another.CA, authority.PEM, 0o600); err != nil {
		t.Fatal(err)
	}
	for _, tt := range []struct {
		server string
		tls    envoy.TLS
		want   string
	}{
		{localfleet.LoopbackAddr(closed), envoy.TLS{}, "connection refused (--eds"},
		{localfleet.LoopbackAddr(closed), trusted, "connection refused (--eds"},
		{plain.Listener.Addr().String(), envoy.TLS{}, "an HTTP port (set --eds"},
		{plain.Listener.Addr().String(), trusted, "does not use TLS (leave out --tls-ca)"},
		{secured.Listener.Addr().String(), envoy.TLS{}, "requires TLS (set --tls-ca"},
		{secured.Listener.Addr().String(), envoy.TLS{CA: ca, Name: "other"}, "(--tls-ca must contain its CA, and --tls-name must match its name)"},
		{secured.Listener.Addr().String(), trusted, "it responds but"},
		{expired.Listener.Addr().String(), another, "renew that server's --xds-cert"},
		{strict.Listener.Addr().String(), trusted, "(check --tls-cert and --tls-key)"},
	} {
		if got := diagnoseServer(t.Context(), tt.server, envoy.Options{API: envoy.GRPC, TLS: tt.tls}, time.Minute); !strings.Contains(got, tt.want) {
			t.Errorf("%s with %+v: %s\nwant %s", tt.server, tt.tls, got, tt.want)
		}
	}
}

func TestSlowServerIsNotSaidToRejectTheCertificate(t *testing.T) {
	server := httptest.NewUnstartedServer(http.NotFoundHandler())
	server.EnableHTTP2 = true
	server.Config.TLSNextProto = map[string]func(*http.Server, *tls.Conn, http.Handler){
		"h2": func(_ *http.Server, conn *tls.Conn, _ http.Handler) { _, _ = io.Copy(io.Discard, conn) },
	}
	server.StartTLS()
	defer server.Close()
	ca := filepath.Join(t.TempDir(), "ca.pem")
	if err := os.WriteFile(ca, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw}), 0o600); err != nil {
		t.Fatal(err)
	}
	got := diagnoseServer(t.Context(), server.Listener.Addr().String(), envoy.Options{TLS: envoy.TLS{CA: ca}}, 4*time.Second)
	if !strings.Contains(got, "slow to respond") {
		t.Errorf("the message is %q", got)
	}
}

func TestSlowStartMentionsTheServiceFlagOnlyWithoutDynamic(t *testing.T) {
	server := httptest.NewUnstartedServer(http.NotFoundHandler())
	server.Config.Protocols = new(http.Protocols)
	server.Config.Protocols.SetUnencryptedHTTP2(true)
	server.Start()
	defer server.Close()
	for _, dynamic := range []bool{false, true} {
		got := diagnoseServer(t.Context(), server.Listener.Addr().String(), envoy.Options{Dynamic: dynamic}, time.Minute)
		if !strings.Contains(got, "rollcall status") || strings.Contains(got, "--service") == dynamic {
			t.Errorf("with Dynamic set to %t, the message is %q", dynamic, got)
		}
	}
}
