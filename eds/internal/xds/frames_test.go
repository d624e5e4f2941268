package xds

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"io"
	"math/rand/v2"
	"net"
	"os"
	"testing"
	"time"

	discoveryv3 "github.com/envoyproxy/go-control-plane/envoy/service/discovery/v3"
	"golang.org/x/net/http2"
	"golang.org/x/net/http2/hpack"

	"github.com/rollcall-fleet/rollcall/eds/internal/xds/assignment"
	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/limit/fairsem"
)

// messagePrefix returns the start of a gRPC message of n bytes.
func messagePrefix(n int) []byte { return binary.BigEndian.AppendUint32([]byte{0}, uint32(n)) }

// clientFrames returns the bytes that an HTTP/2 client sends: the preface, its settings, and the frames from write.
func clientFrames(t *testing.T, write func(*http2.Framer)) []byte {
	t.Helper()
	var b bytes.Buffer
	b.WriteString(http2.ClientPreface)
	f := http2.NewFramer(&b, nil)
	must(t, f.WriteSettings())
	write(f)
	return b.Bytes()
}

// readerConn is a connection that reads from r.
type readerConn struct {
	net.Conn
	r io.Reader
}

func (f readerConn) Read(p []byte) (int, error) { return f.r.Read(p) }

func (readerConn) Close() error { return nil }

func (readerConn) RemoteAddr() net.Addr { return &net.TCPAddr{IP: net.IPv4(10, 0, 0, 1), Port: 1} }

// FuzzFrames checks that a metered connection passes data through unchanged, and releases its budget when closed.
func FuzzFrames(f *testing.F) {
	f.Add([]byte(http2.ClientPreface), uint64(1))
	f.Add(append([]byte(http2.ClientPreface), 0, 0, 9, 0, 8, 0, 0, 0, 1, 3, 0, 0, 255, 255, 0, 0, 0, 0), uint64(2))
	f.Fuzz(func(t *testing.T, sent []byte, seed uint64) {
		room, random := fairsem.New(fairsem.Options{Total: 1 << 20, MaxWaiters: 10}), rand.New(rand.NewPCG(seed, 0))
		m := newMeteredConn(readerConn{r: bytes.NewReader(sent)}, room, func() {})
		var got []byte
		for {
			p := make([]byte, 1+random.IntN(50))
			n, err := m.Read(p)
			got = append(got, p[:n]...)
			if err != nil {
				break
			}
		}
		if m.err == nil && !bytes.Equal(got, sent) {
			t.Error("the bytes read differ from the bytes sent")
		}
		must(t, m.Close())
		if err := room.Acquire(t.Context(), m.machine, 1<<20); err != nil {
			t.Errorf("the budget was not fully released after Close: %v", err)
		}
	})
}

// A client begins large messages on many streams and completes none.
func TestConnectionIsClosedWhenIncompleteMessagesExceedTheMemoryBudget(t *testing.T) {
	t.Parallel()
	const room = 1 << 20
	s := start(t, Options{MaxRequestBytes: room})
	s.Update(settled())
	conn, err := net.Dial("tcp", s.conn.Target())
	must(t, err)
	defer conn.Close()
	var head bytes.Buffer
	enc := hpack.NewEncoder(&head)
	for _, h := range [][2]string{{":method", "POST"}, {":scheme", "http"}, {":path", "/envoy.service.endpoint.v3.EndpointDiscoveryService/StreamEndpoints"},
		{":authority", "x"}, {"content-type", "application/grpc"}, {"te", "trailers"}} {
		must(t, enc.WriteField(hpack.HeaderField{Name: h[0], Value: h[1]}))
	}
	sent := clientFrames(t, func(f *http2.Framer) {
		for i := range 60 {
			stream := uint32(2*i + 1)
			must(t, f.WriteHeaders(http2.HeadersFrameParam{StreamID: stream, BlockFragment: head.Bytes(), EndHeaders: true}))
			must(t, f.WriteData(stream, false, append(messagePrefix(room), make([]byte, 16_000)...)))
			must(t, f.WriteData(stream, false, make([]byte, 16_000)))
		}
	})
	go func() { _, _ = conn.Write(sent) }()
	must(t, conn.SetReadDeadline(time.Now().Add(3*budgetTimeout)))
	if _, err := io.Copy(io.Discard, conn); errors.Is(err, os.ErrDeadlineExceeded) {
		t.Fatal("the connection is still open, want it closed")
	}
	ctx, cancel := context.WithTimeout(t.Context(), budgetTimeout)
	defer cancel()
	// The whole budget must be available again.
	must(t, s.requestBudget.Acquire(ctx, fleet.PartyOf("127.0.0.1:1"), room))
	s.requestBudget.Release(fleet.PartyOf("127.0.0.1:1"), room)
	honest := openADS(t, s.conn)
	honest.send(&discoveryv3.DiscoveryRequest{TypeUrl: assignment.TypeURL, ResourceNames: []string{"a"}})
	_, err = honest.recv()
	must(t, err)
}
