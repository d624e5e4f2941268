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
// would add 5 KB to each endpoint, which would double its cost.
type sockets struct {
	epoll  int
	queue  *os.File // The epoll descriptor as a file, so that Go's network poller can wait on it.
	buffer [4 << 10]byte
	wg     sync.WaitGroup

	mu  sync.Mutex
	all map[int32]*socket // Keyed by file descriptor.
}

// socket is a connection that has been moved from Go's network poller to a poller.
type socket struct {
	in    *sockets
	fd    int32
	owner io.Closer // The original connection. Closing it updates the count of descriptors in use.
	yield hearing
	broke func(error)
	other *os.File // Owns fd once a response has needed the full HTTP parser. Guarded by poller.mu.
}

// detacher is a connection that can hand over its file descriptor. It must still be closed afterwards.
type detacher interface{ Detach() (fd int, err error) }

func newSockets() (*sockets, error) {
	fd, err := unix.EpollCreate1(unix.EPOLL_CLOEXEC)
	if err != nil {
		return nil, os.NewSyscallError("epoll_create1", err)
	}
	return socketsOn(fd)
}

// newPollerFromFD takes ownership of an epoll descriptor. It fails if Go's network poller cannot register the
// descriptor, because no response would ever be read.
func socketsOn(epoll int) (*sockets, error) {
	if err := unix.SetNonblock(epoll, true); err != nil { // Go only polls non-blocking descriptors.
		_ = unix.Close(epoll)
		return nil, os.NewSyscallError("fcntl", err)
	}
	queue := os.NewFile(uintptr(epoll), "epoll")
	if err := queue.SetReadDeadline(time.Time{}); err != nil {
		_ = queue.Close()
		return nil, err
	}
	s := &sockets{epoll: epoll, queue: queue, all: make(map[int32]*socket)}
	s.wg.Go(s.run)
	return s, nil
}

// close stops all of the poller's goroutines. The sockets must already be closed.
func (s *sockets) close() {
	if s == nil {
		return
	}
	_ = s.queue.Close()
	s.wg.Wait()
}

// addToPoller moves conn to the poller. The poller calls yield for each response, and onBroken when the connection
// ends, with the same errors as readResponses. It returns the replacement for conn, or nil if conn cannot be moved.
func (l *loop) follow(conn net.Conn, yield hearing, broke func(error)) wire {
	d, ok := conn.(detacher)
	if !ok {
		return nil
	}
	if l.sockets == nil {
		s, err := newSockets()
		if err != nil {
			return nil
		}
		l.sockets = s
	}
	s := l.sockets
	fd, err := d.Detach()
	if err != nil {
		return nil
	}
	k := &socket{in: s, fd: int32(fd), owner: conn, yield: yield, broke: broke}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.all[k.fd] = k
	if err := unix.EpollCtl(s.epoll, unix.EPOLL_CTL_ADD, fd, &unix.EpollEvent{Events: unix.EPOLLIN, Fd: k.fd}); err != nil {
		s.readUnusual(k, nil) // The kernel limits the number of epoll watches.
	}
	return k
}

// run reads responses until the epoll descriptor is closed.
func (s *sockets) run() {
	queue, err := s.queue.SyscallConn()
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
func (s *sockets) read(fd int32) {
	s.mu.Lock()
	k := s.all[fd]
	if k == nil || k.other != nil {
		s.mu.Unlock()
		return
	}
	n, err := unix.Read(int(fd), s.buffer[:])
	if errors.Is(err, unix.EAGAIN) || errors.Is(err, unix.EINTR) {
		s.mu.Unlock()
		return
	}
	status, id, plain := readPlain(s.buffer[:max(n, 0)])
	if !plain {
		_ = unix.EpollCtl(s.epoll, unix.EPOLL_CTL_DEL, int(fd), nil)
		if n > 0 {
			s.readUnusual(k, bytes.Clone(s.buffer[:n]))
		}
	}
	s.mu.Unlock()
	switch {
	case plain:
		k.yield(status < 300, id, true)
	case n == 0:
		k.broke(io.EOF)
	case n < 0:
		k.broke(err)
	}
}

// startFallbackReader hands k to its own goroutine, which uses the full HTTP parser. It does not allocate another
// descriptor, because running out of them must not count against the endpoint. The caller must hold s.mu.
func (s *sockets) readUnusual(k *socket, first []byte) {
	k.other = os.NewFile(uintptr(k.fd), "probe")
	s.wg.Go(func() {
		k.broke(readAnswers(io.MultiReader(bytes.NewReader(first), k.other), k.yield))
	})
}

// Write implements [requestWriter]. It does not block.
func (k *socket) Write(b []byte) (int, error) {
	k.in.mu.Lock()
	defer k.in.mu.Unlock()
	if k.in.all[k.fd] != k {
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
	k.in.mu.Lock()
	defer k.in.mu.Unlock()
	if k.in.all[k.fd] != k {
		return net.ErrClosed
	}
	delete(k.in.all, k.fd)
	if k.other != nil {
		return errors.Join(k.other.Close(), k.owner.Close())
	}
	return errors.Join(unix.Close(int(k.fd)), k.owner.Close())
}
