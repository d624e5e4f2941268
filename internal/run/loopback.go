package run

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"syscall"
	"time"

	"github.com/rollcall-fleet/rollcall/internal/sys/localaddr"
)

// listenCheckTimeout limits CheckListenAddress. Its connections stay on this machine, so they normally take no time.
const listenCheckTimeout = 2 * time.Second

// errLoopbackOnly is wrapped by the errors of CheckListenAddress.
var errLoopbackOnly = errors.New("the application listens only on")

// CheckListenAddress returns an error if addr belongs to this machine and refuses connections, while the same port
// accepts them on a loopback address. Many servers, such as gunicorn, listen only there by default.
func CheckListenAddress(ctx context.Context, addr netip.AddrPort) error {
	if !localaddr.Has(addr.Addr()) {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, listenCheckTimeout)
	defer cancel()
	isRefused := func() bool { return errors.Is(checkTCP(addr)(ctx), syscall.ECONNREFUSED) }
	if !isRefused() {
		return nil
	}
	for _, ip := range []netip.Addr{netip.AddrFrom4([4]byte{127, 0, 0, 1}), netip.IPv6Loopback()} {
		loopback := netip.AddrPortFrom(ip, addr.Port())
		// The application may have started to listen on all addresses in the meantime, so addr is tried again.
		if loopback != addr && checkTCP(loopback)(ctx) == nil && isRefused() {
			return fmt.Errorf("%w %s, but Envoy connects to %s: make the application listen on %[3]s, or on all addresses",
				errLoopbackOnly, loopback, addr)
		}
	}
	return nil
}

// explainRefusal replaces err, the result of a refused check, with a more helpful error if the application listens only
// on loopback.
func (e *Endpoint) explainRefusal(ctx context.Context, err error) error {
	if listenErr := CheckListenAddress(ctx, e.Address); listenErr != nil {
		return listenErr
	}
	return err
}

// warnIfLoopbackOnly logs a warning if the application listens only on loopback. Some health checks pass anyway,
// because they never connect to the endpoint's address, such as a command or a URL on localhost.
func (e *Endpoint) warnIfLoopbackOnly(ctx context.Context) {
	if !e.isLocal || e.Address.Addr().IsLoopback() {
		return
	}
	if err := CheckListenAddress(ctx, e.Address); err != nil {
		e.Logger.Warn("the health check passes, but requests will fail", "service", e.Service.Name, "err", err)
	}
}

// reminderKey returns the key by which the log line about a failed check is throttled. A loopback-only listener has its
// own key, so that it is reported at once even if the application's startup has just been logged.
func reminderKey(err error) string {
	if errors.Is(err, errLoopbackOnly) {
		return "loopback"
	}
	return "waiting"
}
