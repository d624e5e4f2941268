package xds

import (
	"bytes"
	"io"
	"log/slog"
	"net"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/net/http2"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/rollcall-fleet/rollcall/internal/certs"
	"github.com/rollcall-fleet/rollcall/internal/limit/fairsem"
)

// busyClient is an HTTP/2 client that counts pings and does not answer them by itself.
type busyClient struct {
	net.Conn // The server's end of the connection.
	framer   *http2.Framer

	mu    sync.Mutex
	pings int
}

func newBusyClient(t *testing.T) *busyClient {
	near, far := net.Pipe()
	failures := certs.NewFailures("xds", slog.New(slog.DiscardHandler), func() {})
	conn, _, err := meteredCredentials{insecure.NewCredentials(), fairsem.New(fairsem.Options{Total: 1 << 20, MaxWaiters: 1}), func() {}, failures}.ServerHandshake(near)
	must(t, err)
	c := &busyClient{Conn: conn, framer: http2.NewFramer(far, far)}
	var reading sync.WaitGroup
	t.Cleanup(func() { conn.Close(); reading.Wait() })
	reading.Go(func() { _, _ = io.Copy(io.Discard, conn) })
	reading.Go(func() {
		for {
			f, err := c.framer.ReadFrame()
			if err != nil {
				if err != io.EOF {
					t.Errorf("the client failed to read a frame: %v", err)
				}
				return
			}
			c.mu.Lock()
			if f.Header().Type == http2.FramePing {
				c.pings++
			}
			c.mu.Unlock()
		}
	})
	_, err = io.WriteString(far, http2Preface)
	must(t, err)
	return c
}

// pingsAfter sleeps for d, and returns the number of pings received since the last call.
func (c *busyClient) pingsAfter(d time.Duration) (pings int) {
	time.Sleep(d)
	synctest.Wait()
	c.mu.Lock()
	defer c.mu.Unlock()
	pings, c.pings = c.pings, 0
	return pings
}

func dataFrames(t *testing.T, frames int) []byte {
	var b bytes.Buffer
	for range frames {
		must(t, http2.NewFramer(&b, nil).WriteData(1, false, make([]byte, 16<<10)))
	}
	return b.Bytes()
}

func (c *busyClient) write(t *testing.T, b []byte) {
	_, err := c.Write(b)
	must(t, err)
}

func TestLargeResponseIsFollowedByHTTP2PingsUntilTheClientAnswers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newBusyClient(t)
		c.write(t, dataFrames(t, 10))
		if n := c.pingsAfter(time.Minute); n != 0 {
			t.Errorf("got %d pings after a small response, want 0", n)
		}
		c.write(t, dataFrames(t, 20))
		n := c.pingsAfter(2 * time.Second)
		if n != 5 {
			t.Errorf("%d pings in 2 s after a large response, want 5", n)
		}
		for range n {
			must(t, c.framer.WritePing(true, [8]byte{}))
		}
		if n := c.pingsAfter(time.Minute); n != 0 {
			t.Errorf("got %d pings after the client answered, want 0", n)
		}
		c.write(t, dataFrames(t, 20))
		if n := c.pingsAfter(time.Hour); n != maxUnansweredPings {
			t.Errorf("%d pings to a client that never answers, want %d", n, maxUnansweredPings)
		}
	})
}

func TestHTTP2PingIsNeverWrittenInsideAFrameOrHeaderBlock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newBusyClient(t)
		var headers, rest bytes.Buffer
		must(t, http2.NewFramer(&headers, nil).WriteHeaders(http2.HeadersFrameParam{StreamID: 3, BlockFragment: []byte{0x88}}))
		must(t, http2.NewFramer(&rest, nil).WriteContinuation(3, true, []byte{0x88}))
		all := append(dataFrames(t, 20), headers.Bytes()...)
		in := len(all) - headers.Len() - 100
		for _, piece := range [][]byte{all[:in], all[in : in+104], all[in+104:]} {
			if c.write(t, piece); c.pingsAfter(time.Second) != 0 {
				t.Error("a ping was sent inside a frame or a header block")
			}
		}
		if c.write(t, rest.Bytes()); c.pingsAfter(time.Second) == 0 {
			t.Error("no ping was sent after the header block was complete")
		}
	})
}
