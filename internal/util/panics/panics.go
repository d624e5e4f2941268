// Package panics stops a panic in one request, stream or message from crashing the process. The panic is counted, and
// logged as an error with its stack.
package panics

import (
	"log/slog"
	"runtime/debug"
)

// The places where panics are caught, used as metric label values.
const (
	HTTP     = "http"     // A request on the HTTP port.
	XDS      = "xds"      // A stream or call on the gRPC port.
	Gossip   = "gossip"   // A gossip message or member update.
	Database = "database" // A database transaction.
	DNS      = "dns"      // A DNS query.
)

// Catcher reports panics. The zero value recovers without a report.
type Catcher struct {
	Logger *slog.Logger       // May be nil.
	Count  func(where string) // Called for each panic. May be nil.
}

// Catch recovers from a panic, reports it, and calls onPanic if that is not nil. It must be deferred directly.
func (c Catcher) Catch(where string, onPanic func(panicked any)) {
	v := recover()
	if v == nil {
		return
	}
	c.Report(where, v)
	if onPanic != nil {
		onPanic(v)
	}
}

// Report logs and counts a recovered panic. Call it from the deferred function, so that the logged stack includes the
// panic's origin.
func (c Catcher) Report(where string, panicked any) {
	if c.Count != nil {
		c.Count(where)
	}
	if c.Logger != nil {
		c.Logger.Error("panic: this is a bug, report it with this line",
			"where", where, "panic", panicked, "stack", string(debug.Stack()))
	}
}
