package upstream_test

import (
	"bufio"
	"context"
	"io"
	"net"
	"net/http"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/gossip"
	"github.com/rollcall-fleet/rollcall/upstream"
)

// keptOpen is a client's connection that stays open between requests.
type keptOpen struct {
	t    *testing.T
	conn net.Conn
	r    *bufio.Reader
}

func keepOpen(t *testing.T, addr net.Addr) *keptOpen {
	t.Helper()
	conn, err := net.Dial("tcp", addr.String())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = conn.Close() })
	return &keptOpen{t: t, conn: conn, r: bufio.NewReader(conn)}
}

func (k *keptOpen) ask(path string) error {
	k.t.Helper()
	_ = k.conn.SetDeadline(time.Now().Add(patience))
	if _, err := io.WriteString(k.conn, "GET "+path+" HTTP/1.1\r\nHost: x\r\n\r\n"); err != nil {
		return err
	}
	resp, err := http.ReadResponse(k.r, nil)
	if err != nil {
		return err
	}
	_, err = io.Copy(io.Discard, resp.Body)
	return err
}

// drained starts a server, calls connect, and drains the server. The returned time is just before the receipt that
// completes the drain.
func drained(t *testing.T, connect func(net.Addr)) (ln *heldListener, served chan error, since time.Time) {
	t.Helper()
	o := observe(t, gossip.Options{})
	ln = &heldListener{Listener: listen(t), closing: make(chan struct{}), release: make(chan struct{})}
	close(ln.release)
	reg := register(t, ln, shop, o.seed(), upstream.WithDrainTimeout(time.Hour))
	ctx, stop := context.WithCancel(t.Context())
	t.Cleanup(stop)
	served = make(chan error, 1)
	go func() { served <- reg.Serve(ctx, &http.Server{Handler: respondWith("own")}) }()
	o.awaitJoin(t, reg)
	connect(ln.Addr())
	stop()
	o.await(t, reg.ID(), "draining", draining)
	since = time.Now()
	o.receipt(t, reg.ID(), fleet.ReceiptGone, "")
	return ln, served, since
}

// An Envoy worker may send a request after Envoy's main thread has acknowledged the removal. The server must answer
// that request, and stop once the connection is closed.
func TestAClientMayUseItsConnectionUntilItClosesIt(t *testing.T) {
	t.Parallel()
	for {
		var k *keptOpen
		ln, served, since := drained(t, func(addr net.Addr) {
			k = keepOpen(t, addr)
			if err := k.ask("/"); err != nil {
				t.Fatal(err)
			}
		})
		// The request must come some time after the receipt, while the server lingers.
		time.Sleep(200 * time.Millisecond)
		closing, err, took := ln.isClosing(), k.ask("/"), time.Since(since)
		_ = k.conn.Close()
		receive(t, ln.closing, "the listener to close")
		if err := receive(t, served, "Serve to return"); err != nil {
			t.Errorf("Serve = %v, want nil", err)
		}
		switch {
		case !closing && err == nil:
			return
		case took < time.Second: // The server lingers for one second, so a slower attempt proves nothing.
			t.Fatalf("a late request: %v; the listener is closing: %t", err, closing)
		}
	}
}

func TestLingerTimesOutIfAClientKeepsItsConnection(t *testing.T) {
	t.Parallel()
	_, served, _ := drained(t, func(addr net.Addr) {
		if err := keepOpen(t, addr).ask("/"); err != nil {
			t.Fatal(err)
		}
	})
	if err := receive(t, served, "Serve to return"); err != nil {
		t.Errorf("Serve = %v, want nil", err)
	}
}
