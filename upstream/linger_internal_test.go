package upstream

import (
	"bufio"
	"context"
	"io"
	"net"
	"net/http"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rollcall-fleet/rollcall/fleet"
)

// piped is a listener with the connections that are in it.
type piped chan net.Conn

func (p piped) Accept() (net.Conn, error) {
	if conn, ok := <-p; ok {
		return conn, nil
	}
	return nil, net.ErrClosed
}

func (p piped) Close() error { close(p); return nil }

func (piped) Addr() net.Addr { return &net.TCPAddr{} }

func TestServerEndsAsSoonAsItsLastRequest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		began, release := make(chan struct{}), make(chan struct{})
		srv := &http.Server{Handler: http.HandlerFunc(func(http.ResponseWriter, *http.Request) { close(began); <-release })}
		open := trackConns(srv)
		client, server := net.Pipe()
		ln := make(piped, 1)
		ln <- server
		go func() { _ = srv.Serve(ln) }()
		answered := make(chan error, 1)
		go func() {
			_, _ = io.WriteString(client, "GET / HTTP/1.1\r\nHost: shop\r\n\r\n")
			_, err := io.Copy(io.Discard, client)
			answered <- err
		}()
		<-began
		ended := make(chan error, 1)
		go func() { ended <- open.shutdown(context.Background(), srv) }()
		time.Sleep(600 * time.Millisecond) // after that http.Server looks every 500 ms, next at 1.0 s
		close(release)
		released := time.Now()
		if err := <-ended; err != nil {
			t.Error(err)
		}
		if took := time.Since(released); took > 10*time.Millisecond {
			t.Errorf("it ended %s after its last request", took)
		}
		if err := <-answered; err != nil {
			t.Error(err)
		}
	})
}

// EDS servers keep a connection for their probes, which delays no stop.
func TestOnlyConnectionsOfClientsAreWaitedFor(t *testing.T) {
	for _, c := range []struct {
		path         string
		closes, want time.Duration
	}{
		{"/healthz", time.Hour, 0},
		{"/", 200 * time.Millisecond, 200 * time.Millisecond},
		{"/", time.Hour, lingerTimeout},
	} {
		synctest.Test(t, func(t *testing.T) {
			var r Registration
			r.member.Store(&fleet.Member{Probe: fleet.Probe{Kind: fleet.ProbeHTTP, Path: "/healthz"}})
			srv := &http.Server{Handler: r.Handler(http.NotFoundHandler())}
			open := trackConns(srv)
			client, server := net.Pipe()
			ln := make(piped, 1)
			ln <- server
			go func() { _ = srv.Serve(ln) }()
			if _, err := io.WriteString(client, "GET "+c.path+" HTTP/1.1\r\nHost: shop\r\n\r\n"); err != nil {
				t.Fatal(err)
			}
			if _, err := http.ReadResponse(bufio.NewReader(client), nil); err != nil {
				t.Fatal(err)
			}
			closed := time.AfterFunc(c.closes, func() { _ = client.Close() })
			began := time.Now()
			open.wait(t.Context())
			if took := time.Since(began); took != c.want {
				t.Errorf("%s: a connection that closes after %s is waited for %s, want %s", c.path, c.closes, took, c.want)
			}
			closed.Stop()
			_, _ = client.Close(), srv.Close()
		})
	}
}
