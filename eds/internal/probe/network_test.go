package probe

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"net"
	"os"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/rollcall-fleet/rollcall/fleet"
)

// network is an in-memory network for tests in virtual time. Its zero value has no endpoints, and refuses every dial.
type network struct {
	mu    sync.Mutex
	hosts map[string]*host
}

// host simulates one port on the network. Change its fields through set.
type host struct {
	net *network

	refusing    bool          // No process is listening.
	rejected    bool          // A firewall refuses new TCP connections and resets established ones.
	icmp        bool          // A firewall rejects packets with ICMP, which established connections ignore.
	udpRejected bool          // A firewall rejects UDP.
	dropped     bool          // A firewall drops incoming TCP packets.
	noICMP      bool          // The kernel sends no ICMP message for a closed UDP port.
	partitioned bool          // Packets are lost in both directions, and only dials retransmit.
	frozen      bool          // The kernel accepts connections, but the process does not respond.
	dialErr     error         // The error that every dial returns.
	status      int           // The status of responses. Zero means 200.
	id          string        // The value of fleet.IDHeader in responses.
	raw         string        // A literal response, which takes precedence over status and id.
	close       bool          // The connection is closed after each response.
	hangUp      bool          // The connection is closed after each request, without a response.
	accepts     int           // The number of connections to close right after accepting them.
	idle        time.Duration // The idle timeout. Zero means none.
	crossing    time.Duration // A request after this much idle time races with a close. Zero means never.
	slow        time.Duration // The delay before each response.
	greeting    string

	// The one-way latency of data packets and of handshake packets.
	dataDelay, synDelay func() time.Duration

	conns      map[*memConn]bool
	all        []*memConn // Every accepted connection, including closed ones.
	waiting    []*memConn // Connections that received a request while the process was frozen.
	dials      []time.Time
	requests   int // The number of requests, excluding heartbeats.
	heartbeats int
}

func (n *network) host(addr string) *host {
	n.mu.Lock()
	defer n.mu.Unlock()
	h := n.hosts[addr]
	if h == nil {
		none := func() time.Duration { return 0 }
		h = &host{net: n, refusing: true, dataDelay: none, synDelay: none, conns: make(map[*memConn]bool)}
		if n.hosts == nil {
			n.hosts = make(map[string]*host)
		}
		n.hosts[addr] = h
	}
	return h
}

// set changes the host, and applies the change to its open connections.
func (h *host) set(change func(*host)) {
	h.net.mu.Lock()
	defer h.net.mu.Unlock()
	change(h)
	if h.refusing || h.rejected {
		h.hangUpAll()
	}
	if !h.frozen && !h.partitioned {
		for _, c := range h.waiting {
			go h.answer(c)
		}
		h.waiting = nil
	}
}

// hangUpAll closes the endpoint's ends of all connections.
func (h *host) hangUpAll() {
	if h.partitioned {
		return
	}
	for c := range h.conns {
		c.reset = h.rejected
		close(c.eof)
	}
	clear(h.conns)
	h.waiting = nil
}

func (h *host) get() host {
	h.net.mu.Lock()
	defer h.net.mu.Unlock()
	return *h
}

// open returns the number of connections that the client has not closed.
func (h *host) open() int {
	n := 0
	for _, c := range h.get().all {
		select {
		case <-c.closed:
		default:
			n++
		}
	}
	return n
}

func (n *network) dial(ctx context.Context, network, addr string) (net.Conn, error) {
	h := n.host(addr)
	if network == "udp" {
		return &memSocket{host: h}, nil
	}
	n.mu.Lock()
	h.dials = append(h.dials, time.Now())
	delay := h.synDelay() + h.synDelay()
	n.mu.Unlock()
	for retry := time.Second; ; delay, retry = retry, 2*retry {
		select {
		case <-time.After(delay):
		case <-ctx.Done():
			return nil, &net.OpError{Op: "dial", Err: ctx.Err()}
		}
		if conn, err := h.accept(); conn != nil || err != nil {
			return conn, err
		}
	}
}

// accept returns neither a connection nor an error if the SYN is lost.
func (h *host) accept() (net.Conn, error) {
	h.net.mu.Lock()
	defer h.net.mu.Unlock()
	switch {
	case h.icmp:
		return nil, &net.OpError{Op: "dial", Err: os.NewSyscallError("connect", syscall.ECONNREFUSED)}
	case h.partitioned || h.dropped:
		return nil, nil
	case h.dialErr != nil:
		return nil, &net.OpError{Op: "dial", Err: os.NewSyscallError("connect", h.dialErr)}
	case (h.refusing || h.rejected) && h.accepts == 0:
		return nil, &net.OpError{Op: "dial", Err: os.NewSyscallError("connect", syscall.ECONNREFUSED)}
	}
	c := &memConn{host: h, data: make(chan string, 16), eof: make(chan struct{}), closed: make(chan struct{})}
	h.all = append(h.all, c)
	if h.accepts > 0 {
		h.accepts--
		close(c.eof)
		return c, nil
	}
	if h.greeting != "" {
		c.data <- h.greeting
	}
	h.conns[c] = true
	h.closeIdle(c)
	return c, nil
}

// closeIdle closes c after the idle timeout, unless a request arrives first.
func (h *host) closeIdle(c *memConn) {
	c.activity++
	c.last = time.Now()
	activity := c.activity
	if h.idle > 0 {
		time.AfterFunc(h.idle, func() {
			h.net.mu.Lock()
			defer h.net.mu.Unlock()
			if h.conns[c] && c.activity == activity {
				h.hangUpConn(c)
			}
		})
	}
}

func (h *host) hangUpConn(c *memConn) {
	close(c.eof)
	delete(h.conns, c)
}

// receive delivers a request to the endpoint after the given delay.
func (h *host) receive(c *memConn, delay time.Duration) {
	time.Sleep(delay)
	h.net.mu.Lock()
	if !h.conns[c] {
		h.net.mu.Unlock()
		return
	}
	if c.isHeartbeat {
		h.heartbeats++
	} else {
		h.requests++
	}
	if h.dropped || h.icmp {
		h.net.mu.Unlock()
		return // The firewall discards the request.
	}
	if h.crossing > 0 && time.Since(c.last) >= h.crossing {
		h.hangUpConn(c)
		h.net.mu.Unlock()
		return
	}
	c.activity++
	if h.frozen {
		h.waiting = append(h.waiting, c)
	}
	unresponsive := h.frozen || h.partitioned
	h.net.mu.Unlock()
	if unresponsive {
		return
	}
	h.answer(c)
}

func (h *host) answer(c *memConn) {
	h.net.mu.Lock()
	delay := h.slow + h.dataDelay()
	h.net.mu.Unlock()
	time.Sleep(delay)
	h.net.mu.Lock()
	defer h.net.mu.Unlock()
	switch {
	case h.partitioned || !h.conns[c]:
	case h.frozen:
		h.waiting = append(h.waiting, c)
	case h.hangUp:
		h.hangUpConn(c)
	default:
		c.data <- h.response(c.isHeartbeat)
		if h.close {
			h.hangUpConn(c)
		} else {
			h.closeIdle(c)
		}
	}
}

// response imitates net/http, which answers heartbeats without calling the handler.
func (h *host) response(isHeartbeat bool) string {
	switch {
	case h.raw != "":
		return h.raw
	case isHeartbeat:
		return "HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n"
	}
	head := fmt.Sprintf("HTTP/1.1 %d X\r\nContent-Length: 2\r\n", cmp.Or(h.status, 200))
	if h.id != "" {
		head += fleet.IDHeader + ": " + h.id + "\r\n"
	}
	if h.close {
		head += "Connection: close\r\n"
	}
	return head + "\r\nok"
}

// memConn is the client's end of a connection.
type memConn struct {
	net.Conn    // Nil. It supplies the methods that are never called.
	host        *host
	data        chan string
	eof         chan struct{} // Closed when the endpoint closes the connection.
	reset       bool          // A firewall reset the connection. Set before eof is closed.
	isHeartbeat bool          // The last request was a heartbeat. The endpoint owns this field and the next two.
	activity    int           // Incremented by each request and response, to cancel the idle timeout.
	last        time.Time     // When the endpoint accepted the connection or last responded.

	once   sync.Once
	closed chan struct{} // Closed when the client closes the connection.

	rest     string
	deadline time.Time
}

func (c *memConn) Close() error {
	c.once.Do(func() { close(c.closed) })
	return nil
}

func (c *memConn) SetWriteDeadline(time.Time) error  { return nil }
func (c *memConn) SetReadDeadline(t time.Time) error { c.deadline = t; return nil }

func (c *memConn) Write(b []byte) (int, error) {
	select {
	case <-c.closed:
		return 0, net.ErrClosed
	case <-c.eof:
		return 0, syscall.EPIPE
	default:
	}
	h := c.host
	h.net.mu.Lock()
	delay := h.dataDelay()
	c.isHeartbeat = strings.HasPrefix(string(b), "OPTIONS * ")
	h.net.mu.Unlock()
	go h.receive(c, delay)
	return len(b), nil
}

func (c *memConn) Read(b []byte) (int, error) {
	if c.rest == "" {
		if err := c.more(); err != nil {
			return 0, err
		}
	}
	n := copy(b, c.rest)
	c.rest = c.rest[n:]
	return n, nil
}

func (c *memConn) more() error {
	var timeout <-chan time.Time
	if !c.deadline.IsZero() {
		timeout = time.After(time.Until(c.deadline))
	}
	select {
	case c.rest = <-c.data:
		return nil
	case <-c.closed:
		return net.ErrClosed
	case <-timeout:
		return os.ErrDeadlineExceeded
	case <-c.eof:
	}
	select {
	case c.rest = <-c.data: // Data that was sent before the close is still delivered.
		return nil
	default:
	}
	if c.reset {
		return syscall.ECONNRESET
	}
	return io.EOF
}

// memSocket is a connected UDP socket.
type memSocket struct {
	net.Conn // Nil. It supplies the methods that are never called.
	host     *host
	sent     int
	deadline time.Time
}

func (*memSocket) Close() error                        { return nil }
func (s *memSocket) SetReadDeadline(t time.Time) error { s.deadline = t; return nil }
func (s *memSocket) Write(b []byte) (int, error)       { s.sent++; return len(b), nil }

func (s *memSocket) Read([]byte) (int, error) {
	if h := s.host.get(); s.sent > 0 && (h.refusing || h.udpRejected) && !h.partitioned && !h.noICMP {
		return 0, syscall.ECONNREFUSED
	}
	time.Sleep(time.Until(s.deadline))
	return 0, os.ErrDeadlineExceeded
}
