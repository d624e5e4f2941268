package eds

import (
	"context"

	"github.com/rollcall-fleet/rollcall/eds/internal/shutdown"
	"github.com/rollcall-fleet/rollcall/eds/internal/web/debug"
	"github.com/rollcall-fleet/rollcall/eds/internal/web/middleware"
	"github.com/rollcall-fleet/rollcall/internal/util/panics"
)

// serveDebug opens the debug port, which accepts only loopback connections.
func serveDebug(stops *shutdown.Stopper, failed chan<- error, opts Options, catcher panics.Catcher) error {
	lis, err := listen(stops.Host, "Debug", opts.Debug)
	if err != nil {
		return err
	}
	stops.Add("debug port", closeFunc(lis))
	server := debug.NewServer(middleware.Options{Listen: opts.Debug.Addr(), Logger: opts.Logger, Panics: catcher})
	stops.GoServe("debug server", failed, func(ctx context.Context) error { return serveHTTP(ctx, server, lis) })
	opts.Logger.Info("debug port is open to this machine", "address", lis.Addr())
	return nil
}
