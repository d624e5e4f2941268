package gossip

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log"
	"net"
	"net/netip"
	"sync"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/rollcall-fleet/rollcall/internal/config/opterr"
)

const (
	// maxBindAttempts applies to port 0. The kernel picks a free TCP port, but the UDP port with the same number may be
	// in use.
	maxBindAttempts = 10

	maxPacketSize = 64 << 10 // In bytes. No UDP packet is larger.
	// Requested socket buffer in bytes, to absorb bursts. It is halved until the kernel accepts it.
	receiveBufferSize = 2 << 20
	socketRetryDelay  = 100 * time.Millisecond // Delay after an error such as too many open files.
)

// keepAlive detects within 30 seconds that the peer's machine is down. It is needed because links can be idle for a
// long time.
var keepAlive = net.KeepAliveConfig{
	Enable:   true,
	Idle:     15 * time.Second,
	Interval: 5 * time.Second,
	Count:    3,
}

// socketTransport is a memberlist transport over UDP and TCP. It differs from memberlist's own in two ways. It reads
// packets into one reusable buffer and copies only the bytes received, because allocating 64 KiB per packet caused most
// of a joining member's garbage. And it closes outgoing connections when ctx is done, so that a push/pull with a hung
// member cannot delay shutdown.
type socketTransport struct {
	ctx context.Context
	log *log.Logger
	tcp *net.TCPListener
	udp *net.UDPConn

	packets chan *memberlist.Packet
	streams chan net.Conn
	readers sync.WaitGroup

	once   sync.Once
	closed chan struct{}
}

var _ memberlist.NodeAwareTransport = (*socketTransport)(nil)

func listen(ctx context.Context, bind netip.AddrPort, logger *log.Logger) (*socketTransport, error) {
	tries := 1
	if bind.Port() == 0 {
		tries = maxBindAttempts
	}
	var err error
	for range tries {
		s := &socketTransport{
			ctx:     ctx,
			log:     logger,
			packets: make(chan *memberlist.Packet),
			streams: make(chan net.Conn),
			closed:  make(chan struct{}),
		}
		if err = s.bind(bind); err == nil {
			s.readers.Go(s.acceptLoop)
			s.readers.Go(s.readLoop)
			return s, nil
		}
	}
	return nil, opterr.ListenError(opterr.Name("Bind"), bind, err)
}

func (s *socketTransport) bind(addr netip.AddrPort) (err error) {
	lc := net.ListenConfig{KeepAliveConfig: keepAlive}
	ln, err := lc.Listen(s.ctx, "tcp", addr.String())
	if err != nil {
		return err
	}
	s.tcp = ln.(*net.TCPListener)
	if s.udp, err = net.ListenUDP("udp", net.UDPAddrFromAddrPort(netip.AddrPortFrom(addr.Addr(), s.port()))); err != nil {
		return errors.Join(err, s.tcp.Close())
	}
	for size := receiveBufferSize; size > 0 && s.udp.SetReadBuffer(size) != nil; {
		size /= 2
	}
	return nil
}

func (s *socketTransport) port() uint16 { return s.tcp.Addr().(*net.TCPAddr).AddrPort().Port() }

// acceptLoop passes incoming connections to StreamCh until Shutdown.
func (s *socketTransport) acceptLoop() {
	for {
		conn, err := s.tcp.Accept()
		if err != nil {
			if s.backOffAfterError(err, "accept a connection") {
				return
			}
			continue
		}
		select {
		case s.streams <- conn:
		case <-s.closed:
			_ = conn.Close()
			return
		}
	}
}

// readLoop passes incoming packets to PacketCh until Shutdown.
func (s *socketTransport) readLoop() {
	buf := make([]byte, maxPacketSize)
	for {
		n, from, err := s.udp.ReadFromUDPAddrPort(buf)
		now := time.Now()
		if err != nil {
			if s.backOffAfterError(err, "read a packet") {
				return
			}
			continue
		}
		if n == 0 {
			continue
		}
		from = netip.AddrPortFrom(from.Addr().Unmap(), from.Port())
		select {
		case s.packets <- &memberlist.Packet{
			Buf:       bytes.Clone(buf[:n]),
			From:      net.UDPAddrFromAddrPort(from),
			Timestamp: now,
		}:
		case <-s.closed:
			return
		}
	}
}

// Inject delivers a packet to memberlist as if it had come from the network.
func (s *socketTransport) Inject(b []byte) {
	select {
	case s.packets <- &memberlist.Packet{Buf: b, From: s.udp.LocalAddr(), Timestamp: time.Now()}:
	case <-s.closed:
	}
}

// backOffAfterError logs a socket error and sleeps briefly, because an immediate retry would probably fail in the same
// way. It returns true if the socket has been closed, in which case the caller must stop.
func (s *socketTransport) backOffAfterError(err error, what string) bool {
	if errors.Is(err, net.ErrClosed) {
		return true
	}
	s.log.Printf("[WARN] memberlist: cannot %s: %v", what, err)
	select {
	case <-time.After(socketRetryDelay):
		return false
	case <-s.closed:
		return true
	}
}

// FinalAdvertiseAddr implements memberlist.Transport. The pool always configures an explicit address.
func (s *socketTransport) FinalAdvertiseAddr(ip string, port int) (net.IP, int, error) {
	addr, err := netip.ParseAddr(ip)
	if err != nil {
		return nil, 0, fmt.Errorf("gossip address to announce: %w", err)
	}
	return addr.Unmap().AsSlice(), port, nil
}

// WriteTo implements memberlist.Transport.
func (s *socketTransport) WriteTo(b []byte, addr string) (time.Time, error) {
	to, err := netip.ParseAddrPort(addr)
	if err != nil {
		return time.Time{}, err
	}
	_, err = s.udp.WriteToUDPAddrPort(b, to)
	return time.Now(), err
}

// WriteToAddress implements memberlist.NodeAwareTransport.
func (s *socketTransport) WriteToAddress(b []byte, a memberlist.Address) (time.Time, error) {
	return s.WriteTo(b, a.Addr)
}

// PacketCh implements memberlist.Transport.
func (s *socketTransport) PacketCh() <-chan *memberlist.Packet { return s.packets }

// StreamCh implements memberlist.Transport.
func (s *socketTransport) StreamCh() <-chan net.Conn { return s.streams }

// DialAddressTimeout implements memberlist.NodeAwareTransport.
func (s *socketTransport) DialAddressTimeout(a memberlist.Address, timeout time.Duration) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(s.ctx, timeout)
	defer cancel()
	conn, err := s.DialContext(ctx, a.Addr)
	if err != nil {
		return nil, err
	}
	_ = conn.SetDeadline(time.Now().Add(timeout)) // memberlist sets no deadline when it sends a message.
	stop := context.AfterFunc(s.ctx, func() { _ = conn.Close() })
	return cancelableConn{Conn: conn, stop: stop}, nil
}

// DialContext opens a TCP connection. The caller is responsible for its deadlines and for closing it.
func (s *socketTransport) DialContext(ctx context.Context, addr string) (net.Conn, error) {
	d := net.Dialer{KeepAliveConfig: keepAlive}
	return d.DialContext(ctx, "tcp", addr)
}

// dialFromBindAddr is like DialContext, but uses the listening address as the source address, unless that is a wildcard
// or belongs to the other IP family.
func (s *socketTransport) dialFromBindAddr(ctx context.Context, to netip.AddrPort) (net.Conn, error) {
	d := net.Dialer{KeepAliveConfig: keepAlive}
	if local := s.tcp.Addr().(*net.TCPAddr).AddrPort().Addr().Unmap(); !local.IsUnspecified() &&
		local.Is4() == to.Addr().Unmap().Is4() {
		d.LocalAddr = net.TCPAddrFromAddrPort(netip.AddrPortFrom(local, 0))
	}
	return d.DialContext(ctx, "tcp", to.String())
}

// DialTimeout implements memberlist.Transport.
func (s *socketTransport) DialTimeout(addr string, timeout time.Duration) (net.Conn, error) {
	return s.DialAddressTimeout(memberlist.Address{Addr: addr}, timeout)
}

// Shutdown implements memberlist.Transport. It returns once the reading goroutines have exited.
func (s *socketTransport) Shutdown() error {
	var err error
	s.once.Do(func() {
		close(s.closed)
		err = errors.Join(s.tcp.Close(), s.udp.Close())
	})
	s.readers.Wait()
	return err
}

// cancelableConn is a connection that is closed automatically when the transport's context is done.
type cancelableConn struct {
	net.Conn
	stop func() bool
}

// Close implements net.Conn.
func (c cancelableConn) Close() error {
	c.stop()
	return c.Conn.Close()
}
