package probe

import (
	"bytes"
	"errors"
	"io"
	"net"
	"os"
	"sync"
	"time"

	"golang.org/x/sys/unix"
)

// poller reads the responses on all persistent connections from one goroutine, using epoll. A goroutine per connection
// would add 5 KB to each endpoint, which would double its cost. The poller only handles responses that arrive in one
// piece. A connection that delivers anything else falls back to its own goroutine, which can wait for the rest.
type poller struct {
	epoll     int
	epollFile *os.File // The epoll descriptor as a file, so that Go's network poller can wait on it.
	buffer    [4 << 10]byte
	wg        sync.WaitGroup

	mu      sync.Mutex
	sockets map[int32]*socket // Keyed by file descriptor.
}

// socket is a connection that has been moved from Go's network poller to a poller.
type socket struct {
	poller   *poller
	fd       int32
	owner    io.Closer // The original connection. Closing it updates the count of descriptors in use.
	yield    responseFunc
	onBroken func(error)
	fallback *os.File // Owns fd once the socket has its own goroutine. Guarded by poller.mu.
}

// detacher is a connection that can hand over its file descriptor. It must still be closed afterwards.
type detacher interface{ Detach() (fd int, err error) }

func newPoller() (*poller, error) {
	fd, err := unix.EpollCreate1(unix.EPOLL_CLOEXEC)
	if err != nil {
		return nil, os.NewSyscallError("epoll_create1", err)
	}
	return newPollerFromFD(fd)
}

// newPollerFromFD takes ownership of an epoll descriptor. It fails if Go's network poller cannot register the
// descriptor, because no response would ever be read.
func newPollerFromFD(epoll int) (*poller, error) {
	if err := unix.SetNonblock(epoll, true); err != nil { // Go only polls non-blocking descriptors.
		_ = unix.Close(epoll)
		return nil, os.NewSyscallError("fcntl", err)
	}
	queue := os.NewFile(uintptr(epoll), "epoll")
	// This sets no deadline. It only tests the registration, because it fails for a file that Go does not poll.
	if err := queue.SetReadDeadline(time.Time{}); err != nil {
		_ = queue.Close()
		return nil, err
	}
	p := &poller{epoll: epoll, epollFile: queue, sockets: make(map[int32]*socket)}
	p.wg.Go(p.run)
	return p, nil
}

// close stops all of the poller's goroutines. The sockets must already be closed.
func (p *poller) close() {
	if p == nil {
		return
	}
	_ = p.epollFile.Close()
	p.wg.Wait()
}

// addToPoller moves conn to the poller. The poller calls yield for each response, and onBroken when the connection
// ends, with the same errors as readResponses. It returns the replacement for conn, or nil if conn cannot be moved.
func (l *loop) addToPoller(conn net.Conn, yield responseFunc, onBroken func(error)) requestWriter {
	d, ok := conn.(detacher)
	if !ok {
		return nil
	}
	if l.poller == nil {
		p, err := newPoller()
		if err != nil {
			return nil
		}
		l.poller = p
	}
	p := l.poller
	fd, err := d.Detach()
	if err != nil {
		return nil
	}
	sock := &socket{
		poller:   p,
		fd:       int32(fd),
		owner:    conn,
		yield:    yield,
		onBroken: onBroken,
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.sockets[sock.fd] = sock
	if err := unix.EpollCtl(p.epoll, unix.EPOLL_CTL_ADD, fd,
		&unix.EpollEvent{Events: unix.EPOLLIN, Fd: sock.fd}); err != nil {
		p.startFallbackReader(sock, nil) // The kernel limits the number of epoll watches.
	}
	return sock
}

// run reads responses until the epoll descriptor is closed.
func (p *poller) run() {
	queue, err := p.epollFile.SyscallConn()
	if err != nil {
		return // The descriptor is already closed.
	}
	events := make([]unix.EpollEvent, 64)
	// The callback handles all ready sockets without blocking. When it returns false, Go waits until the epoll
	// descriptor is readable and calls it again.
	_ = queue.Read(func(uintptr) bool {
		for {
			n, err := unix.EpollWait(p.epoll, events, 0)
			if n <= 0 && !errors.Is(err, unix.EINTR) {
				return false
			}
			for _, e := range events[:max(n, 0)] {
				p.read(e.Fd)
			}
		}
	})
}

// read handles the data that one socket has received. The socket may have been closed and its descriptor reused. That
// is harmless: either there is nothing to read yet, or the data belongs to the new socket.
func (p *poller) read(fd int32) {
	p.mu.Lock()
	sock := p.sockets[fd]
	if sock == nil || sock.fallback != nil {
		p.mu.Unlock()
		return
	}
	n, err := unix.Read(int(fd), p.buffer[:])
	if errors.Is(err, unix.EAGAIN) || errors.Is(err, unix.EINTR) {
		p.mu.Unlock()
		return
	}
	good, id, whole := parseWholeResponse(p.buffer[:max(n, 0)])
	if !whole {
		_ = unix.EpollCtl(p.epoll, unix.EPOLL_CTL_DEL, int(fd), nil)
		if n > 0 {
			p.startFallbackReader(sock, bytes.Clone(p.buffer[:n]))
		}
	}
	p.mu.Unlock()
	switch {
	case whole:
		sock.yield(good, id, true)
	case n == 0:
		sock.onBroken(io.EOF)
	case n < 0:
		sock.onBroken(err)
	}
}

// startFallbackReader hands sock to its own goroutine, which reads it as a stream. It does not allocate another
// descriptor, because running out of them must not count against the endpoint. The caller must hold mu.
func (p *poller) startFallbackReader(sock *socket, first []byte) {
	sock.fallback = os.NewFile(uintptr(sock.fd), "probe")
	p.wg.Go(func() {
		sock.onBroken(readResponses(io.MultiReader(bytes.NewReader(first), sock.fallback), sock.yield))
	})
}

// Write implements [requestWriter]. It does not block.
func (s *socket) Write(b []byte) (int, error) {
	s.poller.mu.Lock()
	defer s.poller.mu.Unlock()
	if s.poller.sockets[s.fd] != s {
		return 0, net.ErrClosed
	}
	n, err := unix.SendmsgN(int(s.fd), b, nil, nil, unix.MSG_NOSIGNAL)
	if err == nil && n < len(b) {
		err = io.ErrShortWrite
	}
	return n, err
}

// Close implements [requestWriter].
func (s *socket) Close() error {
	s.poller.mu.Lock()
	defer s.poller.mu.Unlock()
	if s.poller.sockets[s.fd] != s {
		return net.ErrClosed
	}
	delete(s.poller.sockets, s.fd)
	if s.fallback != nil {
		return errors.Join(s.fallback.Close(), s.owner.Close())
	}
	return errors.Join(unix.Close(int(s.fd)), s.owner.Close())
}
