package link

import (
	"bufio"
	"crypto/aes"
	"crypto/cipher"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"sync"
	"time"

	"github.com/google/uuid"
)

const (
	// maxFrameBody is the maximum payload of a frame, in bytes.
	maxFrameBody = 1 << 10

	// writeTimeout limits a write to a peer that has stopped reading. It must be long, because a write also fails if
	// the deadline passes while the writer is waiting for the CPU.
	writeTimeout = 10 * time.Second

	lengthSize     = 2  // The length prefix of each frame.
	gcmOverhead    = 16 // The AES-GCM authentication tag.
	readBufferSize = 64 // In bytes. Most frames fit.
)

// Conn is an authenticated, encrypted stream of frames. Write and Close are safe for concurrent use, but only one
// goroutine may call Read at a time.
type Conn struct {
	Peer uuid.UUID // Peer is the ID of the member at the other end.

	conn net.Conn
	r    *bufio.Reader
	in   cipherState // Used only by Read.

	mu  sync.Mutex // Guards out.
	out cipherState
}

// cipherState is the encryption state for one direction of a stream.
type cipherState struct {
	aead  cipher.AEAD
	count uint64 // Number of frames so far, which is the nonce of the next frame.
}

func newConn(conn net.Conn, peer uuid.UUID, key, transcript []byte, sendLabel, receiveLabel string) (*Conn, error) {
	c := &Conn{Peer: peer, conn: conn, r: bufio.NewReaderSize(conn, readBufferSize)}
	var err error
	if c.out.aead, err = newAEAD(computeMAC(key, sendLabel, transcript)); err != nil {
		return nil, err
	}
	if c.in.aead, err = newAEAD(computeMAC(key, receiveLabel, transcript)); err != nil {
		return nil, err
	}
	return c, nil
}

func newAEAD(key []byte) (cipher.AEAD, error) {
	block, err := aes.NewCipher(key)
	if err != nil {
		return nil, err
	}
	return cipher.NewGCM(block)
}

// nextNonce returns the nonce for the next frame and advances the counter.
func (s *cipherState) nextNonce() []byte {
	nonce := binary.BigEndian.AppendUint64(make([]byte, 4, 12), s.count)
	s.count++
	return nonce
}

// Write sends one frame. After an error, the stream is unusable and must be closed.
func (c *Conn) Write(body []byte) error {
	if len(body) > maxFrameBody {
		return fmt.Errorf("frame is %d bytes long, at most %d are allowed", len(body), maxFrameBody)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.send(c.seal(make([]byte, 0, lengthSize+len(body)+gcmOverhead), body))
}

// send writes sealed frames. The caller must hold mu.
func (c *Conn) send(frames []byte) error {
	if err := c.conn.SetWriteDeadline(time.Now().Add(writeTimeout)); err != nil {
		return err
	}
	_, err := c.conn.Write(frames)
	return err
}

// Read returns the next frame. The caller owns the returned slice.
func (c *Conn) Read() ([]byte, error) {
	var length [lengthSize]byte
	if _, err := io.ReadFull(c.r, length[:]); err != nil {
		return nil, err
	}
	n := int(binary.BigEndian.Uint16(length[:]))
	if n < gcmOverhead || n > maxFrameBody+gcmOverhead {
		return nil, fmt.Errorf("frame is %d bytes long, at most %d are allowed", n, maxFrameBody+gcmOverhead)
	}
	b := make([]byte, n)
	if _, err := io.ReadFull(c.r, b); err != nil {
		return nil, err
	}
	body, err := c.in.aead.Open(b[:0], c.in.nextNonce(), b, length[:])
	if err != nil {
		return nil, errors.New("frame failed authentication")
	}
	return body, nil
}

// Close closes the connection.
func (c *Conn) Close() error { return c.conn.Close() }
