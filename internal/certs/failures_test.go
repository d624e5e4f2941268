package certs

import (
	"bytes"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// handshakeError returns the server's error for a handshake with the given client.
func handshakeError(t *testing.T, server *tls.Config, client func(net.Conn)) string {
	t.Helper()
	lis, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer lis.Close()
	done := make(chan struct{})
	go func() {
		defer close(done)
		conn, err := net.Dial("tcp", lis.Addr().String())
		if err != nil {
			return
		}
		defer conn.Close()
		client(conn)
	}()
	conn, err := lis.Accept()
	if err != nil {
		t.Fatal(err)
	}
	err = tls.Server(conn, server).HandshakeContext(t.Context())
	_ = conn.Close()
	<-done
	if err == nil {
		t.Fatal("the handshake succeeded")
	}
	var log bytes.Buffer
	NewFailures("xds", slog.New(slog.NewTextHandler(&log, nil)), func() {}).Add(conn.RemoteAddr().String(), err.Error())
	return log.String()
}

// revokingServer returns a server that rejects the named client as revoked.
func revokingServer(server *tls.Config, name string) *tls.Config {
	return &tls.Config{GetConfigForClient: func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
		config, err := server.GetConfigForClient(hello)
		config.VerifyConnection = func(state tls.ConnectionState) error {
			if state.PeerCertificates[0].Subject.CommonName == name {
				return errors.New("this machine was revoked")
			}
			return nil
		}
		return config, err
	}}
}

func TestFailedHandshakeSaysWhatToCheck(t *testing.T) {
	p := newTLSFixture(t)
	server := p.server(tls.RequireAndVerifyClientCert)
	good := Leaf{Name: "envoy"}
	shakes := func(config *tls.Config) func(net.Conn) {
		return func(c net.Conn) {
			client := tls.Client(c, config)
			_ = client.Handshake()
			_, _ = client.Read(make([]byte, 1)) // TLS 1.3 tells a client afterwards
		}
	}
	distrusts, old := p.client(p.ca, good), p.client(p.ca, good)
	distrusts.RootCAs = nil
	old.MinVersion, old.MaxVersion = tls.VersionTLS10, tls.VersionTLS11
	for name, tt := range map[string]struct {
		client func(net.Conn)
		want   string
	}{
		"plain HTTP/2":           {func(c net.Conn) { fmt.Fprint(c, "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n") }, "does not use TLS"},
		"plain HTTP/1":           {func(c net.Conn) { fmt.Fprint(c, "GET / HTTP/1.1\r\nHost: x\r\n\r\n") }, "does not use TLS"},
		"no certificate":         {shakes(p.client(nil, good)), "sent no certificate"},
		"another CA":             {shakes(p.client(newCA(t), good)), "signed by another CA"},
		"expects another server": {shakes(distrusts), "does not accept the certificate of this server"},
		"old TLS":                {shakes(old), "too old"},
		"revoked machine":        {shakes(p.client(p.ca, Leaf{Name: "revoked"})), "an operator has revoked the machine"},
	} {
		t.Run(name, func(t *testing.T) {
			if got := handshakeError(t, revokingServer(server, "revoked"), tt.client); !strings.Contains(got, "level=WARN") || !strings.Contains(got, tt.want) {
				t.Errorf("logged %q, want a warning with %q", got, tt.want)
			}
		})
	}
}

func TestFailuresOfAnAddressAreLoggedOnceAMinuteForEachCauseAndAllCounted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log bytes.Buffer
		counted := 0
		f := NewFailures("xds", slog.New(slog.NewTextHandler(&log, nil)), func() { counted++ })
		for range 5 {
			f.Add("10.0.0.1:1", "tls: client didn't provide a certificate")
		}
		f.Add("10.0.0.2:1", "tls: client didn't provide a certificate")
		f.Add("10.0.0.1:2", "tls: client offered only unsupported versions")
		f.Add("10.0.0.3:1", "EOF") // a load balancer looks whether the port is open
		if lines := strings.Count(log.String(), "\n"); lines != 3 || counted != 7 {
			t.Errorf("%d lines for two addresses, one with two causes, %d counted:\n%s", lines, counted, &log)
		}
		time.Sleep(failureLogInterval)
		f.Add("10.0.0.1:2", "tls: client didn't provide a certificate")
		if !strings.Contains(log.String(), "left_out=4") {
			t.Errorf("a minute later it is not said how many were left out:\n%s", &log)
		}
	})
}
