package xds

import (
	"crypto/tls"
	"fmt"
	"net"
	"testing"
	"time"
)

func TestPlaintextGRPCPortLogsAFailedHandshakeForTLSOrHTTP1Clients(t *testing.T) {
	for name, tt := range map[string]struct {
		client func(net.Conn)
		want   string
	}{
		"TLS":    {func(c net.Conn) { _ = tls.Client(c, &tls.Config{ServerName: "eds"}).Handshake() }, "the client uses TLS"},
		"HTTP/1": {func(c net.Conn) { fmt.Fprint(c, "GET / HTTP/1.1\r\nHost: x\r\n\r\n") }, "does not speak HTTP/2"},
	} {
		t.Run(name, func(t *testing.T) {
			var log lines
			var refused refusalCounter
			s := start(t, Options{Logger: log.logger(), Refused: refused.add})
			conn, err := net.Dial("tcp", s.conn.Target())
			must(t, err)
			defer func() { _ = conn.Close() }()
			tt.client(conn)
			// The sleep paces a bounded poll.
			for deadline := time.Now().Add(patience); len(log.with("level=WARN", tt.want)) == 0; time.Sleep(time.Millisecond) {
				if time.Now().After(deadline) {
					t.Fatalf("timed out waiting for a warning with %q; the log is %q", tt.want, log.with(""))
				}
			}
			if n := refused.of(refusedHandshake); n != 1 {
				t.Errorf("%d failed handshakes were counted, want 1", n)
			}
		})
	}
}
