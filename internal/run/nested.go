package run

import (
	"context"
	"encoding/binary"
	"errors"
	"io"
	"log/slog"
	"net"
	"os"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/google/uuid"
)

// runSocketEnv is the environment variable that tells a `rollcall register` inside the program how to reach the parent
// `rollcall run`. It holds the socket's address and a token, which is needed because any local user can connect to the
// socket.
const runSocketEnv = envPrefix + "RUN_SOCKET"

const (
	handshakeTimeout = time.Second           // Time for a new connection to send its token.
	acceptRetryDelay = 10 * time.Millisecond // Delay after Accept fails, for example for lack of file descriptors.
)

// nestedRegistrations tracks the `rollcall register` processes that the supervised program starts, so that they drain
// together with the main endpoint. For example, a script under `rollcall run` may call `rollcall register` for a second
// port.
//
// Each such process connects to this one and sends a token. This process later sends one byte to request a drain, and
// the other closes the connection when it has drained. A nil *nestedRegistrations is valid and has no registrations.
type nestedRegistrations struct {
	listener     net.Listener
	token        string
	drainCtx     context.Context // Cancelled to ask the registrations to drain.
	requestDrain func()
	connCtx      context.Context // Cancelled to close all connections.
	closeConns   func()
	incomplete   atomic.Bool // Set if a connection was closed before its registration had drained.
	pids         sync.Map    // Set of the connected processes' IDs.
	serving      sync.WaitGroup
}

// listenNested opens the socket for nested registrations. It returns nil if abstract Unix sockets are unavailable.
func listenNested(logger *slog.Logger) *nestedRegistrations {
	if runtime.GOOS != "linux" {
		return nil
	}
	listener, err := net.Listen("unix", "@rollcall-run-"+uuid.NewString())
	if err != nil {
		logger.Warn("cannot open the socket for rollcall register within the program; its endpoints will be "+
			"drained only after the program gets its stop signal", "err", err)
		return nil
	}
	return newNestedRegistrations(listener)
}

func newNestedRegistrations(listener net.Listener) *nestedRegistrations {
	n := &nestedRegistrations{listener: listener, token: uuid.NewString()}
	n.drainCtx, n.requestDrain = context.WithCancel(context.Background())
	n.connCtx, n.closeConns = context.WithCancel(context.Background())
	n.serving.Go(n.accept)
	return n
}

// env returns the variable to add to the program's environment.
func (n *nestedRegistrations) env() []string {
	if n == nil {
		return nil
	}
	return []string{runSocketEnv + "=" + n.listener.Addr().String() + " " + n.token}
}

// accept authenticates connections one at a time, so an unauthenticated client can cause a delay but cannot use up
// resources.
func (n *nestedRegistrations) accept() {
	for {
		conn, err := n.listener.Accept()
		if errors.Is(err, net.ErrClosed) {
			return
		}
		if err != nil {
			time.Sleep(acceptRetryDelay)
			continue
		}
		greeting := make([]byte, len(n.token)+pidSize)
		_ = conn.SetReadDeadline(time.Now().Add(handshakeTimeout))
		if _, err := io.ReadFull(conn, greeting); err != nil || string(greeting[:len(n.token)]) != n.token {
			conn.Close()
			continue
		}
		_ = conn.SetReadDeadline(time.Time{})
		pid := binary.BigEndian.Uint32(greeting[len(n.token):])
		n.serving.Go(func() { n.serve(conn, int(pid)) })
	}
}

// serve returns when the registration has drained or its process has exited.
func (n *nestedRegistrations) serve(conn net.Conn, pid int) {
	defer conn.Close()
	n.pids.Store(pid, nil)
	defer n.pids.Delete(pid)
	defer context.AfterFunc(n.connCtx, func() { conn.Close() })()
	defer context.AfterFunc(n.drainCtx, func() { _, _ = conn.Write([]byte{1}) })()
	if _, err := io.Copy(io.Discard, conn); errors.Is(err, net.ErrClosed) {
		n.incomplete.Store(true)
	}
}

// hasPID reports whether pid is the process of a nested registration.
func (n *nestedRegistrations) hasPID(pid int) bool {
	if n == nil {
		return false
	}
	_, ok := n.pids.Load(pid)
	return ok
}

// drain asks all registrations to drain, and reports whether they finished before ctx was done. It must be called at
// most once.
func (n *nestedRegistrations) drain(ctx context.Context) bool {
	if n == nil {
		return true
	}
	defer context.AfterFunc(ctx, n.closeConns)()
	n.listener.Close()
	n.requestDrain()
	n.serving.Wait()
	return !n.incomplete.Load()
}

// close disconnects without requesting a drain. Any remaining registration has outlived the program, as has the server
// behind it.
func (n *nestedRegistrations) close() {
	if n == nil {
		return
	}
	n.listener.Close()
	n.closeConns()
	n.serving.Wait()
}

// pidSize is the size in bytes of the process ID that follows the token.
const pidSize = 4

// handshakeMessage returns the first message that a nested registration sends: the token and its process ID.
func handshakeMessage(token string) []byte {
	return binary.BigEndian.AppendUint32([]byte(token), uint32(os.Getpid())) // #nosec G115 -- Linux PIDs are below 2^22.
}

// parentRun is the other side of nestedRegistrations: the connection from a nested `rollcall register` to the `rollcall
// run` that started its program.
type parentRun struct {
	conn           net.Conn      // Nil if there is no parent.
	drainRequested chan struct{} // Closed when the parent asks for a drain.
	reading        sync.WaitGroup
}

// connectToParent connects to the socket in runSocketEnv, if that is set.
func connectToParent(logger *slog.Logger) *parentRun {
	parent := &parentRun{drainRequested: make(chan struct{})}
	address, token, ok := strings.Cut(os.Getenv(runSocketEnv), " ")
	if !ok {
		return parent
	}
	conn, err := net.DialTimeout("unix", address, handshakeTimeout) // #nosec G704 -- The address comes from rollcall run.
	if err != nil {
		logger.Warn("rollcall run, which started this program, does not answer; this endpoint will be drained only "+
			"after the program gets its stop signal", "err", err)
		return parent
	}
	parent.conn = conn
	parent.reading.Go(func() {
		_, _ = conn.Write(handshakeMessage(token))
		if _, err := conn.Read(make([]byte, 1)); err == nil {
			close(parent.drainRequested)
		}
	})
	return parent
}

// release tells the parent that it no longer needs to wait for this process.
func (parent *parentRun) release() {
	if parent.conn != nil {
		parent.conn.Close()
		parent.reading.Wait()
	}
}
