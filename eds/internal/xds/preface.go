package xds

import (
	"errors"
	"net"
	"strings"

	"github.com/rollcall-fleet/rollcall/internal/certs"
)

// http2Preface is the first thing that an HTTP/2 client sends on a connection (RFC 9113, section 3.4).
const http2Preface = "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"

const tlsHandshake = 0x16 // The first byte of a TLS ClientHello.

var (
	errTLS   = errors.New("TLS at a port without")
	errHTTP1 = errors.New("HTTP/1 at a port for gRPC")
)

// prefaceConn checks that a client speaks HTTP/2, and reports the clients that do not. gRPC would close their
// connections without logging anything. Package certs matches the text of errTLS and errHTTP1 to log advice.
type prefaceConn struct {
	net.Conn
	failures *certs.Failures
	matched  int // Number of preface bytes matched so far. Only one goroutine reads.
}

// Read implements net.Conn.
func (c *prefaceConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	if c.matched >= len(http2Preface) || n == 0 {
		return n, err
	}
	got := string(p[:min(n, len(http2Preface)-c.matched)])
	if strings.HasPrefix(http2Preface[c.matched:], got) {
		c.matched += len(got)
		return n, err
	}
	err = errHTTP1
	if c.matched == 0 && got[0] == tlsHandshake {
		err = errTLS
	}
	c.failures.Add(c.RemoteAddr().String(), err.Error())
	return 0, err
}
