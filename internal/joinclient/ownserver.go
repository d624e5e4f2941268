package joinclient

import (
	"context"
	"log/slog"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/rollcall-fleet/rollcall/internal/util/backoff"
)

// SwitchToOwnServer points the directory at the EDS server that is starting on this machine, if its API address is not
// the saved one. It retries in the background until the server answers. stop ends the attempts and waits for them.
func (d Dir) SwitchToOwnServer(api netip.AddrPort, logger *slog.Logger) (stop func()) {
	settings, err := d.Settings()
	if err != nil || settings.Role() != EDS {
		return func() {}
	}
	isIncomplete := api.Port() == 0 || api.Addr().IsUnspecified()
	isSaved := api.Addr() == settings.Address() && slices.Contains(settings.APIs(), api.String())
	isHiddenFromOthers := api.Addr().IsLoopback() && !settings.Address().IsLoopback()
	if isIncomplete || isSaved || isHiddenFromOthers {
		return func() {}
	}
	if !d.IsWritable() {
		logger.Warn("this server has a new address but cannot update its machine directory", "directory", d,
			"do", "as the owner of the directory, run: rollcall join "+api.String()+" --address "+api.Addr().String())
		return func() {}
	}
	ctx, cancel := context.WithCancel(context.Background())
	var wg sync.WaitGroup
	wg.Go(func() {
		// If the saved server still runs, this one is an additional server and not its replacement.
		if running := d.RunningServer(ctx); running != "" && running != api.String() {
			return
		}
		for delay := time.Duration(0); ctx.Err() == nil; {
			_, err := d.RenewWith(ctx, RenewOptions{Server: api.String(), Address: api.Addr()})
			if err == nil {
				logger.Info("this machine now uses the server's new address", "server", api)
				return
			}
			previous := delay
			if delay = backoff.Next(delay, 50*time.Millisecond, renewInterval); delay == renewInterval && delay != previous {
				logger.Warn("cannot point this machine at the server's new address", "server", api, "err", err)
			}
			_ = backoff.Sleep(ctx, delay) // The loop's condition checks ctx.
		}
	})
	return func() { cancel(); wg.Wait() }
}

// KnownServers returns the saved API addresses of the fleet's EDS servers, for use by the EDS server that is starting
// on this machine. ip is the address at which other machines reach that server. Its former addresses and its alias are
// left out, because they would look like lost peers.
func (d Dir) KnownServers(ip netip.Addr) []string {
	// Files that cannot be read provide no servers.
	settings, _ := d.Settings()
	book, _ := d.addressBook()
	return slices.DeleteFunc(settings.APIs(), func(api string) bool {
		isFormerAddress := ip != settings.Address() && isAt(api, settings.Address())
		return api == book.Alias.Server.HTTP || isFormerAddress
	})
}
