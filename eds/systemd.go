package eds

import (
	"context"
	"fmt"
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/decide"
	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
	"github.com/rollcall-fleet/rollcall/eds/internal/xds/ledger"
	"github.com/rollcall-fleet/rollcall/internal/sys/systemd"
)

const (
	systemdStatusInterval = time.Second      // How often the status is checked for changes.
	loopPingTimeout       = 5 * time.Second  // The decision loop normally answers within microseconds.
	ownJoinTimeout        = 30 * time.Second // This is below systemd's default start timeout and the unit's watchdog.
)

// awaitOwnMachine waits until this server's own machine has joined or has failed to. joined is Machines.Joined.
func awaitOwnMachine(ctx context.Context, joined, inviteEnded <-chan struct{}) {
	if joined == nil {
		return
	}
	select {
	case <-joined:
	case <-inviteEnded:
	case <-time.After(ownJoinTimeout):
	case <-ctx.Done():
	}
}

// notifySystemd reports readiness and status to systemd until ctx is done. It only feeds the watchdog while the
// decision loop responds.
func notifySystemd(ctx context.Context, loop *decide.Loop, clients *ledger.Ledger) {
	manager := systemd.Open()
	if manager == nil {
		return
	}
	defer manager.Close()
	manager.Notify(systemd.Ready) // The ports are open. Clients are answered once gossip has settled.
	watchdog, stop := manager.WatchdogTicker()
	defer stop()
	tick := time.NewTicker(systemdStatusInterval)
	defer tick.Stop()
	for reported := ""; ; {
		if status := statusLine(loop.Snapshot(), clients.Count()); status != reported {
			manager.Notify(systemd.Status(status))
			reported = status
		}
		select {
		case <-tick.C:
		case <-watchdog:
			pingCtx, cancel := context.WithTimeout(ctx, loopPingTimeout)
			if loop.Ping(pingCtx) == nil {
				manager.Notify(systemd.Alive)
			}
			cancel()
		case <-ctx.Done():
			manager.Notify(systemd.Stopping)
			return
		}
	}
}

// statusLine summarizes the server's state in one line.
func statusLine(snap *registry.Snapshot, count ledger.Count) string {
	if !snap.Knowledge.HasSettled() {
		return "waiting for gossip to settle before answering clients"
	}
	served, clients := 0, 0
	for _, service := range snap.Services {
		n, _ := service.Count()
		served += n
	}
	for _, n := range count.Transports {
		clients += n
	}
	return fmt.Sprintf("%d endpoints of %d services served, %d clients", served, len(snap.Services), clients)
}
