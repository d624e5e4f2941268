package upstream_test

import (
	"context"
	"log"
	"net/http"
	"strings"
	"testing"

	"github.com/rollcall-fleet/rollcall/upstream"
)

// The test is not parallel, because it redirects the default logger.
func TestServeWarnsOnceIfItsContextCanNeverBeCancelled(t *testing.T) {
	defer log.SetOutput(log.Writer())
	for _, tt := range []struct {
		name                 string
		ctx                  context.Context
		hasLogger            bool
		wantOwn, wantDefault int
	}{
		{"background", context.Background(), true, 1, 0},
		{"background without a logger", context.Background(), false, 0, 1},
		{"derived", context.WithoutCancel(t.Context()), true, 1, 0},
		{"cancellable", t.Context(), true, 0, 0},
	} {
		t.Run(tt.name, func(t *testing.T) {
			ownLog, defaultLog := new(logBuffer), new(logBuffer)
			log.SetOutput(defaultLog)
			var opts []upstream.Option
			if tt.hasLogger {
				opts = append(opts, logTo(ownLog))
			}
			ln := listen(t)
			reg := register(t, ln, shop, opts...)
			served := make(chan error, 1)
			go func() { served <- reg.Serve(tt.ctx, &http.Server{Handler: respondWith("own")}) }()
			get(t, ln.Addr(), "/")
			ln.Close()
			_ = receive(t, served, "Serve to return") // It reports the closed listener.

			const advice = "signal.NotifyContext"
			if strings.Count(ownLog.String(), advice) != tt.wantOwn || strings.Count(defaultLog.String(), advice) != tt.wantDefault {
				t.Errorf("want %d warnings in the application's log:\n%s\nand %d in the default log:\n%s",
					tt.wantOwn, ownLog, tt.wantDefault, defaultLog)
			}
		})
	}
}
