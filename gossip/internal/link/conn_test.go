package link

import (
	"errors"
	"io"
	"net"
	"os"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/uuid"
)

// pausedConn delays each write, as a busy machine may after the deadline has been set.
type pausedConn struct {
	net.Conn
	pause time.Duration
}

func (c pausedConn) Write(b []byte) (int, error) {
	time.Sleep(c.pause)
	return c.Conn.Write(b)
}

// pipe returns a Conn whose writes are delayed by pause, and the unbuffered connection of its peer.
func pipe(t *testing.T, pause time.Duration) (*Conn, net.Conn) {
	t.Helper()
	here, there := net.Pipe()
	t.Cleanup(func() { here.Close() })
	c, err := newConn(pausedConn{here, pause}, uuid.New(), nil, nil, labelMemberFrames, labelServerFrames)
	if err != nil {
		t.Fatal(err)
	}
	return c, there
}

func TestWriteSurvivesAPauseOfTheWriter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, peer := pipe(t, 2*time.Second)
		go io.Copy(io.Discard, peer)
		if err := c.Write([]byte("report")); err != nil {
			t.Error(err)
		}
	})
}

func TestWriteToAPeerThatDoesNotReadTimesOut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, _ := pipe(t, 0)
		if err := c.Write([]byte("report")); !errors.Is(err, os.ErrDeadlineExceeded) {
			t.Errorf("Write = %v, want a timeout", err)
		}
	})
}
