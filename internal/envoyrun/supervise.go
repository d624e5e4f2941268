package envoyrun

import (
	"context"
	"log/slog"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/rollcall-fleet/rollcall/internal/envoyrun/handover"
)

var reloadLimits = handover.Limits{
	Start:  30 * time.Second,
	Obey:   3 * envoyExitTimeout, // A generation must have time to kill a hung Envoy, and to report that.
	Linger: 10 * time.Minute,
	MaxOld: 5,
}

// SupervisorOptions configure Supervise.
type SupervisorOptions struct {
	Socket string   // The path of the Unix socket for handover.Reload.
	Path   string   // The binary of a generation, which must call Run.
	Args   []string // Its arguments, without its name.
	Logger *slog.Logger
}

// Supervise runs a generation, and replaces it at each request on the socket and at each SIGHUP. It stops as Run does. The
// error is an *exec.ExitError if the current generation has failed.
func Supervise(ctx context.Context, o SupervisorOptions) error {
	skipDrain, stopWatching := watchSecondSignal(nil, func() {})
	defer stopWatching()
	// People send SIGHUP to reload a proxy, and by default it would kill this process and every Envoy.
	hangups := make(chan os.Signal, 1)
	signal.Notify(hangups, syscall.SIGHUP)
	defer signal.Stop(hangups)
	return handover.Supervise(ctx, handover.Options{
		Socket:    o.Socket,
		Path:      o.Path,
		Args:      o.Args,
		Limits:    reloadLimits,
		Signals:   hangups,
		SkipDrain: skipDrain,
		Logger:    o.Logger,
	})
}
