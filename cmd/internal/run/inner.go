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

// innerVariable tells the commands within a program how to reach the process that runs it: the
// address of its socket, and a token, since any user of the machine can connect to that.
const innerVariable = ownPrefix + "RUN_SOCKET"

const (
	admitWithin = time.Second           // for the token of a connection
	acceptAgain = 10 * time.Millisecond // after a connection could not be accepted, for lack of descriptors, say
)

// inner are the registrations that the program makes with Register, for a second port, say. Each has
// a connection to this process: a byte asks it to drain, and it closes the connection once it has.
type inner struct {
	listener net.Listener
	token    string
	asked    context.Context // ends when they are to drain
	ask      func()
	open     context.Context // ends when the connections are closed
	cut      func()
	late     atomic.Bool // a connection was closed before its registration had drained
	pids     sync.Map    // of the processes that register
	serving  sync.WaitGroup
}

// listenInner returns nil where there are no sockets without a file.
func listenInner(logger *slog.Logger) *inner {
	if runtime.GOOS != "linux" {
		return nil
	}
	listener, err := net.Listen("unix", "@rollcall-run-"+uuid.NewString())
	if err != nil {
		logger.Warn("no socket for rollcall register within the program: what that registers is drained only after the program got SIGTERM", "err", err)
		return nil
	}
	return newInner(listener)
}

func newInner(listener net.Listener) *inner {
	in := &inner{listener: listener, token: uuid.NewString()}
	in.asked, in.ask = context.WithCancel(context.Background())
	in.open, in.cut = context.WithCancel(context.Background())
	in.serving.Go(in.accept)
	return in
}

// variable is for the environment of the program.
func (in *inner) variable() []string {
	if in == nil {
		return nil
	}
	return []string{innerVariable + "=" + in.listener.Addr().String() + " " + in.token}
}

// accept takes one connection after the other, so that strangers cost no more than a wait.
func (in *inner) accept() {
	for {
		conn, err := in.listener.Accept()
		if errors.Is(err, net.ErrClosed) {
			return
		}
		if err != nil {
			time.Sleep(acceptAgain)
			continue
		}
		greeting := make([]byte, len(in.token)+pidSize)
		_ = conn.SetReadDeadline(time.Now().Add(admitWithin))
		if _, err := io.ReadFull(conn, greeting); err != nil || string(greeting[:len(in.token)]) != in.token {
			conn.Close()
			continue
		}
		_ = conn.SetReadDeadline(time.Time{})
		pid := binary.BigEndian.Uint32(greeting[len(in.token):])
		in.serving.Go(func() { in.serve(conn, int(pid)) })
	}
}

// serve returns when the registration has drained, or its process has ended.
func (in *inner) serve(conn net.Conn, pid int) {
	defer conn.Close()
	in.pids.Store(pid, nil)
	defer in.pids.Delete(pid)
	defer context.AfterFunc(in.open, func() { conn.Close() })()
	defer context.AfterFunc(in.asked, func() { _, _ = conn.Write([]byte{1}) })()
	if _, err := io.Copy(io.Discard, conn); errors.Is(err, net.ErrClosed) {
		in.late.Store(true)
	}
}

// has reports whether a process is one that registers.
func (in *inner) has(pid int) bool {
	if in == nil {
		return false
	}
	_, ok := in.pids.Load(pid)
	return ok
}

// drain returns once all have drained, or ctx ends, and reports whether all have. It is called once.
func (in *inner) drain(ctx context.Context) bool {
	if in == nil {
		return true
	}
	defer context.AfterFunc(ctx, in.cut)()
	in.listener.Close()
	in.ask()
	in.serving.Wait()
	return !in.late.Load()
}

// close asks nobody to drain: what still registers has outlived the program, with what it serves.
func (in *inner) close() {
	if in == nil {
		return
	}
	in.listener.Close()
	in.cut()
	in.serving.Wait()
}

// pidSize is that of a process id, which follows the token.
const pidSize = 4

// greet is what a registration sends first.
func greet(token string) []byte {
	return binary.BigEndian.AppendUint32([]byte(token), uint32(os.Getpid())) // #nosec G115 -- Linux has 4 million at most
}

// outer is the process that runs the program within which this one registers an endpoint.
type outer struct {
	conn    net.Conn      // nil: there is none
	asked   chan struct{} // closed when the endpoint is to drain
	reading sync.WaitGroup
}

// findOuter connects to the process that the environment names.
func findOuter(logger *slog.Logger) *outer {
	o := &outer{asked: make(chan struct{})}
	address, token, ok := strings.Cut(os.Getenv(innerVariable), " ")
	if !ok {
		return o
	}
	conn, err := net.DialTimeout("unix", address, admitWithin) // #nosec G704 -- rollcall run has set it
	if err != nil {
		logger.Warn("rollcall run, which started this program, does not answer: this endpoint is drained only after the program got SIGTERM", "err", err)
		return o
	}
	o.conn = conn
	o.reading.Go(func() {
		_, _ = conn.Write(greet(token))
		if _, err := conn.Read(make([]byte, 1)); err == nil {
			close(o.asked)
		}
	})
	return o
}

// release tells the process that it need not wait for this one.
func (o *outer) release() {
	if o.conn != nil {
		o.conn.Close()
		o.reading.Wait()
	}
}
