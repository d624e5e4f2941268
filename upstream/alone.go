package upstream

import (
	"log/slog"
	"time"
)

// aloneWarningDelay is long enough for an EDS server that starts at the same time as the application.
const aloneWarningDelay = 15 * time.Second

// warnIfAlone logs a warning for an upstream that has no logger. Without it, an application that cannot register
// would serve forever without a request or an error.
func (r *Registration) warnIfAlone() {
	select {
	case <-r.done:
	case <-r.Joined():
	case <-time.After(aloneWarningDelay):
		advice := "pass upstream.WithLogger to see why"
		if len(r.opts.seeds) == 0 {
			advice = "pass upstream.WithMachine() to use this machine's fleet"
		}
		slog.Warn("rollcall has found no EDS server, so this endpoint is not registered",
			"service", r.Member().Service, "seeds", r.opts.seeds, "do", advice)
	}
}
