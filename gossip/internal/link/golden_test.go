package link

import (
	"bytes"
	"crypto/ed25519"
	"fmt"
	"io"
	"net"
	"sync"
	"testing"
	"testing/cryptotest"

	"github.com/google/uuid"

	"github.com/rollcall-fleet/rollcall/internal/testutil/golden"
)

// recorder is a connection that keeps what was written to it.
type recorder struct {
	net.Conn
	mu   sync.Mutex
	sent bytes.Buffer
}

func (r *recorder) Write(b []byte) (int, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.sent.Write(b)
	return r.Conn.Write(b)
}

// Members and EDS servers of different versions open streams to each other.
func TestStreamsKeepTheirWireFormat(t *testing.T) {
	cryptotest.SetGlobalRandom(t, 1)
	sign := ed25519.NewKeyFromSeed(bytes.Repeat([]byte{1}, ed25519.SeedSize))
	key := keys("0123456789abcdef")
	here, there := pair(t)
	server, member := &recorder{Conn: here}, &recorder{Conn: there}
	accepted := make(chan error, 1)
	go func() {
		_, err := io.ReadFull(there, make([]byte, len(Preamble)))
		if err == nil {
			var c *Conn
			if c, err = (Identity{Fleet: "rollcall", ID: uuid.UUID{2}, Keys: key}).Accept(member, everyone); err == nil {
				err = c.Write([]byte("from the member"))
			}
		}
		accepted <- err
	}()
	c, err := Identity{Fleet: "rollcall", ID: uuid.UUID{1}, Keys: key, SigningKey: sign}.Dial(server, uuid.UUID{2})
	if err != nil {
		t.Fatal(err)
	}
	if err := c.Write([]byte("from the server")); err != nil {
		t.Fatal(err)
	}
	if err := <-accepted; err != nil {
		t.Fatal(err)
	}
	golden.Check(t, "testdata/format.golden", fmt.Sprintf("%x\n%x\n", server.sent.Bytes(), member.sent.Bytes()))
}
