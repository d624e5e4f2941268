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

func TestClientHasDiedOnlyIfItClosedTheConnectionWithoutAGoodbye(t *testing.T) {
	hangUp := func(client net.Conn, _ *livenessConn) { _ = client.Close() }
	for name, c := range map[string]struct {
		frames  []byte // The types of the client's last frames.
		silence time.Duration
		end     func(client net.Conn, server *livenessConn)
		want    bool
	}{
		"it is killed":                        {[]byte{frameData}, 0, hangUp, true},
		"it resets its streams and exits":     {[]byte{frameData, frameReset, framePing}, 0, hangUp, false},
		"it sent a message after a reset":     {[]byte{frameReset, frameData}, 0, hangUp, true},
		"it is killed long after a reset":     {[]byte{frameReset}, time.Minute, hangUp, true},
		"the server closes the connection":    {nil, 0, func(_ net.Conn, s *livenessConn) { _ = s.Close() }, false},
		"a write fails before the last reads": {nil, 0, func(_ net.Conn, s *livenessConn) { s.recordError(syscall.EPIPE) }, false},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				client, raw := net.Pipe()
				defer client.Close()
				server := newLivenessConn(raw)
				go func() { _, _ = server.Read(make([]byte, 1)) }()
				for _, frameType := range c.frames {
					server.onFrame(frameType)
				}
				time.Sleep(c.silence)
				c.end(client, server)
				synctest.Wait()
				if got := server.hasDied(time.Now()); got != c.want {
					t.Errorf("hasDied returned %v", got)
				}
			})
		})
	}
}
