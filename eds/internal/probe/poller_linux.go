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
// would add 5 KB to each endpoint, which would double its cost. The poller only understands simple responses that
// arrive in one piece. A connection that delivers anything else falls back to its own goroutine with the full HTTP
// parser.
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
	fallback *os.File // Owns fd once a response has needed the full HTTP parser. Guarded by poller.mu.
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
	if err := queue.SetReadDeadline(time.Time{}); err != nil {
		_ = queue.Close()
		return nil, err
	}
	s := &poller{epoll: epoll, epollFile: queue, sockets: make(map[int32]*socket)}
	s.wg.Go(s.run)
	return s, nil
}

// close stops all of the poller's goroutines. The sockets must already be closed.
func (s *poller) close() {
	if s == nil {
		return
	}
	_ = s.epollFile.Close()
	s.wg.Wait()
}

// addToPoller moves conn to the poller. The poller calls yield for each response, and onBroken when the connection
// ends, with the same errors as readResponses. It returns the replacement for conn, or nil if conn cannot be moved.
func (l *loop) addToPoller(conn net.Conn, yield responseFunc, onBroken func(error)) requestWriter {
	d, ok := conn.(detacher)
	if !ok {
		return nil
	}
	if l.poller == nil {
		s, err := newPoller()
		if err != nil {
			return nil
		}
		l.poller = s
	}
	s := l.poller
	fd, err := d.Detach()
	if err != nil {
		return nil
	}
	k := &socket{
		poller:   s,
		fd:       int32(fd),
		owner:    conn,
		yield:    yield,
		onBroken: onBroken,
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.sockets[k.fd] = k
	if err := unix.EpollCtl(s.epoll, unix.EPOLL_CTL_ADD, fd,
		&unix.EpollEvent{Events: unix.EPOLLIN, Fd: k.fd}); err != nil {
		s.startFallbackReader(k, nil) // The kernel limits the number of epoll watches.
	}
	return k
}

// run reads responses until the epoll descriptor is closed.
func (s *poller) run() {
	queue, err := s.epollFile.SyscallConn()
	if err != nil {
		return // The descriptor is already closed.
	}
	events := make([]unix.EpollEvent, 64)
	_ = queue.Read(func(uintptr) bool {
		for {
			n, err := unix.EpollWait(s.epoll, events, 0)
			if n <= 0 && !errors.Is(err, unix.EINTR) {
				return false
			}
			for _, e := range events[:max(n, 0)] {
				s.read(e.Fd)
			}
		}
	})
}

// read handles the data that one socket has received. The socket may have been closed and its descriptor reused. That
// is harmless: either there is nothing to read yet, or the data belongs to the new socket.
func (s *poller) read(fd int32) {
	s.mu.Lock()
	k := s.sockets[fd]
	if k == nil || k.fallback != nil {
		s.mu.Unlock()
		return
	}
	n, err := unix.Read(int(fd), s.buffer[:])
	if errors.Is(err, unix.EAGAIN) || errors.Is(err, unix.EINTR) {
		s.mu.Unlock()
		return
	}
	status, id, simple := parseSimpleResponse(s.buffer[:max(n, 0)])
	if !simple {
		_ = unix.EpollCtl(s.epoll, unix.EPOLL_CTL_DEL, int(fd), nil)
		if n > 0 {
			s.startFallbackReader(k, bytes.Clone(s.buffer[:n]))
		}
	}
	s.mu.Unlock()
	switch {
	case simple:
		k.yield(status < 300, id, true)
	case n == 0:
		k.onBroken(io.EOF)
	case n < 0:
		k.onBroken(err)
	}
}

// startFallbackReader hands sock to its own goroutine, which uses the full HTTP parser. It does not allocate another
// descriptor, because running out of them must not count against the endpoint. The caller must hold mu.
func (s *poller) startFallbackReader(k *socket, first []byte) {
	k.fallback = os.NewFile(uintptr(k.fd), "probe")
	s.wg.Go(func() {
		k.onBroken(readResponses(io.MultiReader(bytes.NewReader(first), k.fallback), k.yield))
	})
}

// Write implements [requestWriter]. It does not block.
func (k *socket) Write(b []byte) (int, error) {
	k.poller.mu.Lock()
	defer k.poller.mu.Unlock()
	if k.poller.sockets[k.fd] != k {
		return 0, net.ErrClosed
	}
	n, err := unix.SendmsgN(int(k.fd), b, nil, nil, unix.MSG_NOSIGNAL)
	if err == nil && n < len(b) {
		err = io.ErrShortWrite
	}
	return n, err
}

// Close implements [requestWriter].
func (k *socket) Close() error {
	k.poller.mu.Lock()
	defer k.poller.mu.Unlock()
	if k.poller.sockets[k.fd] != k {
		return net.ErrClosed
	}
	delete(k.poller.sockets, k.fd)
	if k.fallback != nil {
		return errors.Join(k.fallback.Close(), k.owner.Close())
	}
	return errors.Join(unix.Close(int(k.fd)), k.owner.Close())
}
