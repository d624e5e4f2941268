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

	"github.com/rollcall-fleet/rollcall/internal/util/draintime"

	"github.com/rollcall-fleet/rollcall/fleet"
)

// chanListener is a listener that accepts the connections sent to the channel.
type chanListener chan net.Conn

func (p chanListener) Accept() (net.Conn, error) {
	if conn, ok := <-p; ok {
		return conn, nil
	}
	return nil, net.ErrClosed
}

func (p chanListener) Close() error { close(p); return nil }

func (chanListener) Addr() net.Addr { return &net.TCPAddr{} }

func TestShutdownReturnsAsSoonAsTheLastRequestFinishes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		began, release := make(chan struct{}), make(chan struct{})
		srv := &http.Server{Handler: http.HandlerFunc(func(http.ResponseWriter, *http.Request) { close(began); <-release })}
		open := trackConns(srv)
		client, server := net.Pipe()
		ln := make(chanListener, 1)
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
		time.Sleep(600 * time.Millisecond) // By now, http.Server polls only every 500 ms, and its next poll is at 1 s.
		close(release)
		released := time.Now()
		if err := <-ended; err != nil {
			t.Error(err)
		}
		if took := time.Since(released); took > 10*time.Millisecond {
			t.Errorf("shutdown returned %s after the last request, want at most 10ms", took)
		}
		if err := <-answered; err != nil {
			t.Error(err)
		}
	})
}

// EDS servers keep a connection open for their health checks, which must not delay a shutdown.
func TestLingerIgnoresHealthCheckConnections(t *testing.T) {
	for _, c := range []struct {
		path         string
		closes, want time.Duration
	}{
		{"/healthz", time.Hour, 0},
		{"/", 200 * time.Millisecond, 200 * time.Millisecond},
		{"/", time.Hour, draintime.CloseTimeout},
	} {
		synctest.Test(t, func(t *testing.T) {
			var r Registration
			r.member.Store(&fleet.Member{Probe: fleet.Probe{Kind: fleet.ProbeHTTP, Path: "/healthz"}})
			srv := &http.Server{Handler: r.Handler(http.NotFoundHandler())}
			open := trackConns(srv)
			client, server := net.Pipe()
			ln := make(chanListener, 1)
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
				t.Errorf("%s: with a connection that closes after %s, the wait took %s, want %s", c.path, c.closes, took, c.want)
			}
			closed.Stop()
			_, _ = client.Close(), srv.Close()
		})
	}
}
