package xds

import (
	"net"
	"os"
	"syscall"
	"testing"
	"testing/synctest"
	"time"
)

func TestConnectionIsReportedAsTimedOutOnlyIfTheClientStoppedResponding(t *testing.T) {
	for name, c := range map[string]struct {
		silence time.Duration
		end     func(client net.Conn, server *livenessConn)
		want    bool
	}{
		"the keepalive closes the connection":     {keepaliveInterval + keepaliveTimeout, func(_ net.Conn, s *livenessConn) { _ = s.Close() }, true},
		"the server stops just before a ping":     {keepaliveInterval, func(_ net.Conn, s *livenessConn) { _ = s.Close() }, false},
		"the client exits while the server hangs": {time.Minute, func(c net.Conn, _ *livenessConn) { _ = c.Close() }, false},
		"the kernel gives up on the client": {time.Second, func(c net.Conn, s *livenessConn) {
			s.recordError(&net.OpError{Op: "write", Err: os.NewSyscallError("write", syscall.ETIMEDOUT)})
			_ = c.Close()
		}, true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				client, raw := net.Pipe()
				server := newLivenessConn(raw)
				go func() {
					for {
						if _, err := server.Read(make([]byte, 1)); err != nil {
							return
						}
					}
				}()
				time.Sleep(time.Hour)
				if _, err := client.Write([]byte{1}); err != nil {
					t.Fatal(err)
				}
				lastData := time.Now()
				time.Sleep(c.silence)
				c.end(client, server)
				synctest.Wait()
				if heard, got := server.timedOut(time.Now()); got != c.want || !heard.Equal(lastData) {
					t.Errorf("timedOut returned %v and %v, want %v and %v", heard, got, lastData, c.want)
				}
			})
		})
	}
}
