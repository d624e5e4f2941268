package security

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"sync"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/envoy"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

// slowloris is many connections to one port that begin a request, continue with a byte from time to
// time, and never complete it.
type slowloris struct {
	addr  string
	began string
	drip  string // "": sends nothing more
	count int
}

// slowDrip is the time between two bytes of a slow connection.
const slowDrip = 500 * time.Millisecond

// attack opens the connections. The returned function waits until the server has closed all of them.
func (s slowloris) attack(t *testing.T) (cutOff func()) {
	t.Helper()
	ctx := harness.Context(t)
	var wg sync.WaitGroup
	errs := make(chan error, s.count)
	for range s.count {
		since := time.Now()
		conn := must.Get(net.Dial("tcp", s.addr))(t)
		t.Cleanup(func() { _ = conn.Close() })
		wg.Go(func() { errs <- s.hold(ctx, conn, since) })
	}
	return func() {
		t.Helper()
		wg.Wait()
		close(errs)
		for err := range errs {
			if err != nil {
				t.Fatalf("%s, %q: %v", s.addr, s.began, err)
			}
		}
	}
}

// hold returns nil once the other side has closed conn, but an error if that was at once: then the
// server refused the data, which proves nothing. The time since must precede the connection, because the
// server's timeout starts then.
func (s slowloris) hold(ctx context.Context, conn net.Conn, since time.Time) error {
	if err := s.held(ctx, conn); err != nil {
		return err
	}
	if took := time.Since(since); took < 2*slowDrip {
		return fmt.Errorf("the connection was closed after %s, without waiting for more", took)
	}
	return nil
}

func (s slowloris) held(ctx context.Context, conn net.Conn) error {
	buf := make([]byte, 1024)
	for say := s.began; ctx.Err() == nil; say = s.drip {
		if _, err := conn.Write([]byte(say)); err != nil {
			return nil
		}
		_ = conn.SetReadDeadline(time.Now().Add(slowDrip))
		for {
			_, err := conn.Read(buf)
			if errors.Is(err, os.ErrDeadlineExceeded) {
				break
			}
			if err != nil {
				return nil
			}
		}
	}
	return errors.New("the connection is still open")
}

// The preface of HTTP/2, after which a client must send its settings.
const preface = "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"

// clientHello is the beginning of a TLS handshake that announces 512 bytes.
const clientHello = "\x16\x03\x01\x02\x00\x01\x00"

func TestSlowConnectionsAreClosedAndDelayNoOtherClient(t *testing.T) {
	harness.Parallel(t)
	h := harness.New(t)
	h.AddEDS()
	h.AddEnvoy(envoy.GRPC, "--no-retries")
	one := h.AddUpstream()
	h.AwaitUpstreams(one)

	areCutOff(h, one,
		slowloris{h.Addresses.HTTP, "GET /members HTTP/1.1\r\nHost: 127.0.0.1\r\nX-Slow: ", "a", 200},
		slowloris{h.Addresses.XDS, preface, "", 200},
		slowloris{h.Addresses.Gossip, pushPull(h), "", 100}, // memberlist refuses more than 128 at a time
	)
}

// areCutOff fails the test unless the server closes all attacking connections and answers other
// clients meanwhile: requests to an upstream, the API, and a new upstream.
func areCutOff(h *harness.Fleet, one *localfleet.Upstream, attacks ...slowloris) {
	h.T.Helper()
	load := h.StartLoad()
	var cutOff []func()
	for _, s := range attacks {
		cutOff = append(cutOff, s.attack(h.T))
	}
	h.Request(http.StatusOK, http.MethodGet, "/members", "")
	two := h.AddUpstream()
	h.AwaitUpstreams(one, two)
	for _, done := range cutOff {
		done()
	}
	h.AssertNoFailures(load)
}

// pushPull is the beginning of the message with which a member joins: the pool's label, the kind of
// the message, and a map of three fields that are missing.
func pushPull(h *harness.Fleet) string {
	return fmt.Sprintf("\xf4%c%s\x06\x83", len(h.Pool), h.Pool)
}

func TestSlowHandshakesAreClosedAndDelayNoOtherClient(t *testing.T) {
	harness.Parallel(t)
	l := harness.NewSecured(t)
	l.Start(envoy.GRPC)
	one := l.AddUpstream()
	l.AwaitUpstreams(one)

	areCutOff(l.Fleet, one,
		slowloris{l.Addresses.HTTP, clientHello, "\x00", 200},
		slowloris{l.Addresses.XDS, clientHello, "\x00", 200},
	)
}

// The same after the TLS handshake, which needs a certificate.
func TestClientThatStopsAfterTheHandshakeIsDisconnected(t *testing.T) {
	harness.Parallel(t)
	l := harness.NewSecured(t)
	l.Start(envoy.GRPC)
	one := l.AddUpstream()
	l.AwaitUpstreams(one)
	cert := must.Get(tls.LoadX509KeyPair(l.Path("envoy.pem"), l.Path("envoy-key.pem")))(t)
	since := time.Now()
	conn := must.Get(tls.Dial("tcp", l.Addresses.XDS, &tls.Config{
		InsecureSkipVerify: true, Certificates: []tls.Certificate{cert}, NextProtos: []string{"h2"}, // it attacks any port that accepts it
	}))(t)
	defer conn.Close()
	if err := (slowloris{began: preface}).hold(harness.Context(t), conn, since); err != nil {
		t.Error(err)
	}
	l.AwaitUpstreams(one)
}
