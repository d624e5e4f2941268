package scenarios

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

// programEnv is the environment variable that makes RunIfHelperProcess run a plain application, which does not use
// rollcall's library. Its value is the listen address. The name has no ROLLCALL_ prefix because `rollcall run` does not
// pass such variables to its child.
const programEnv = "E2E_PROGRAM"

// startUnderRun starts the plain application under `rollcall run`.
func (f *Fleet) startUnderRun(ctx context.Context, port int) (*localfleet.Upstream, error) {
	line, err := appCommand(localfleet.LoopbackAddr(port))
	if err != nil {
		return nil, err
	}
	return f.Run(ctx, port, line...)
}

// appCommand returns the command line of a plain application that listens on addr.
func appCommand(addr string) ([]string, error) {
	self, err := os.Executable()
	return []string{"env", programEnv + "=" + addr, self}, err
}

// serveProgram responds to every request with a random ID until SIGTERM, and then finishes the requests in flight.
func serveProgram(addr string) error {
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	id := uuid.NewString()
	// The timeout must outlast a connection that Envoy has opened but not used, or closing it could cross a request.
	srv := &http.Server{Addr: addr, ReadHeaderTimeout: time.Minute,
		Handler: http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			_, _ = io.WriteString(w, id) // This fails only if the client has disconnected.
		})}
	served := make(chan error, 1)
	go func() { served <- srv.ListenAndServe() }()
	deregister := func(context.Context) error { return nil }
	if target := os.Getenv(registrationURLEnv); target != "" {
		deregister = register(ctx, target, id)
	}
	select {
	case err := <-served:
		return err
	case <-ctx.Done():
		shutdownCtx := context.WithoutCancel(ctx)
		return errors.Join(deregister(shutdownCtx), srv.Shutdown(shutdownCtx))
	}
}
