package faults

import (
	"context"
	"errors"
	"io"
	"net/http"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/google/uuid"

	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

// programEnv turns a program that calls Odd into one that knows nothing of rollcall. It has the
// address to serve at. `rollcall run` passes no variable on whose name begins like its own.
const programEnv = "E2E_PROGRAM"

// program runs this process's program under `rollcall run`.
func (f *Fleet) program(ctx context.Context, port int) (*localfleet.Upstream, error) {
	line, err := programAt(localfleet.LoopbackAddr(port))
	if err != nil {
		return nil, err
	}
	return f.Run(ctx, port, line...)
}

// programAt is the command line of the program that serves at addr.
func programAt(addr string) ([]string, error) {
	self, err := os.Executable()
	return []string{"env", programEnv + "=" + addr, self}, err
}

// serveProgram answers with an id until SIGTERM, then finishes the requests in flight.
func serveProgram(addr string) error {
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	id := uuid.NewString()
	srv := &http.Server{Addr: addr, ReadHeaderTimeout: time.Second, Handler: http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		_, _ = io.WriteString(w, id) // no answer if the client disconnected
	})}
	served := make(chan error, 1)
	go func() { served <- srv.ListenAndServe() }()
	left := func(context.Context) error { return nil }
	if place := os.Getenv(placeEnv); place != "" {
		left = register(ctx, place, id)
	}
	select {
	case err := <-served:
		return err
	case <-ctx.Done():
		after := context.WithoutCancel(ctx)
		return errors.Join(left(after), srv.Shutdown(after))
	}
}
