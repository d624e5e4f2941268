// Package exposure stops commands from listening on addresses that other machines can reach without authentication. The
// error says which flags would secure the address. Loopback addresses are always allowed, and --insecure allows the
// others.
//
// An address that is allowed without authentication is logged as a warning at startup and then every hour.
package exposure

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"strings"
	"time"

	"github.com/rollcall-fleet/rollcall/internal/util/periodic"
)

// reminderInterval is how often the warning about exposed addresses is repeated.
const reminderInterval = time.Hour

// Address is an address that a command listens on or advertises.
type Address struct {
	Flag     string     // The flag that set it, such as --http.
	Addr     netip.Addr // The zero value means that it is not set.
	Secured  bool
	AuthHint string // The flags that would secure it, such as "--gossip-key-file FILE".
}

// isExposed reports whether other machines can use the address without authentication.
func (a Address) isExposed() bool {
	return a.Addr.IsValid() && !a.Addr.Unmap().IsLoopback() && !a.Secured
}

// Check returns the addresses that other machines can use without authentication. Unless insecure is set, it also
// returns an error that lists them and says how to secure each.
func Check(insecure bool, addrs ...Address) (exposed []Address, err error) {
	var errs []error
	for _, a := range addrs {
		if !a.isExposed() {
			continue
		}
		exposed = append(exposed, a)
		errs = append(errs, fmt.Errorf("%s %s can be reached from other machines without authentication: pass %s",
			a.Flag, a.Addr, a.AuthHint))
	}
	if insecure || len(errs) == 0 {
		return exposed, nil
	}
	errs = append(errs, errors.New("or pass a loopback address, or --insecure to allow access without authentication"))
	return exposed, errors.Join(errs...)
}

// Warn logs the exposed addresses now and then every hour, until stop is called. stop waits for the logging goroutine
// to exit. Warn does nothing if exposed is empty.
func Warn(logger *slog.Logger, exposed []Address) (stop func()) {
	if len(exposed) == 0 {
		return func() {}
	}
	logWarning(logger, exposed) // The warning must be in the log before the caller opens the addresses.
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan struct{})
	go func() {
		defer close(done)
		periodic.Every(ctx, reminderInterval, func() { logWarning(logger, exposed) })
	}()
	return func() { cancel(); <-done }
}

// logWarning logs the exposed addresses in the attribute "open", and the flags that would secure them in "lock".
func logWarning(logger *slog.Logger, exposed []Address) {
	var addrs, hints []string
	for _, a := range exposed {
		addrs, hints = append(addrs, a.Flag+" "+a.Addr.String()), append(hints, a.AuthHint)
	}
	logger.Warn("--insecure leaves an address open to every machine that can reach it",
		"open", strings.Join(addrs, ", "), "lock", strings.Join(hints, "; "))
}
