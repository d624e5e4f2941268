package agent

import (
	"context"
	"log/slog"
	"net"
	"time"

	"github.com/google/uuid"

	"github.com/rollcall-fleet/rollcall/fleet"
)

// A warning is logged after an EDS server has refused maxCompatAttempts tunnels in a row. By then gossip has either
// told that server about this agent or declared the server dead.
const (
	tryEvery = 15 * time.Second
	tryTimes = 3
)

// compatChecker warns about EDS servers that do not support agents, because their clients would be missing this
// machine's endpoints.
type others struct {
	pool interface {
		Members() []*fleet.Member
		Tunnel(ctx context.Context, server *fleet.Member) (net.Conn, error)
	}
	logger *slog.Logger
	tried  map[uuid.UUID]int // Failed attempts by server. maxCompatAttempts means that the check is finished.
}

// run checks each EDS server by opening a tunnel to it, until ctx is done. It skips the connected server, because a new
// tunnel would close the one in use.
func (o *others) try(ctx context.Context, hears uuid.UUID) {
	for {
		select {
		case <-time.After(tryEvery):
		case <-ctx.Done():
			return
		}
		tried := map[uuid.UUID]int{hears: tryTimes}
		for _, server := range serversOf(o.pool.Members()) {
			if server.ID != hears {
				tried[server.ID] = o.ask(ctx, server, o.tried[server.ID])
			}
		}
		o.tried = tried
	}
}

// checkServer makes one attempt, unless the check is finished, and returns the updated number of attempts.
func (o *others) ask(ctx context.Context, server *fleet.Member, tried int) int {
	if tried == tryTimes {
		return tried
	}
	conn, err := o.pool.Tunnel(ctx, server)
	switch {
	case err == nil:
		_ = conn.Close()
		return tryTimes
	case ctx.Err() != nil:
		return tried
	case tried+1 == tryTimes:
		o.logger.Warn("an EDS server does not hear agents: if it is of an earlier release, its clients lack what runs on this machine; upgrade it", "server", server.Gossip, "err", err)
	}
	return tried + 1
}
