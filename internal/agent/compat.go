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
	compatCheckInterval = 15 * time.Second
	maxCompatAttempts   = 3
)

// compatChecker warns about EDS servers that are too old to support agents, because their clients would be missing this
// machine's endpoints. It detects such a server by trying to open a tunnel to it, which is the kind of connection that
// agents use and that old releases reject.
type compatChecker struct {
	pool interface {
		Members() []*fleet.Member
		Tunnel(ctx context.Context, server *fleet.Member) (net.Conn, error)
	}
	logger   *slog.Logger
	attempts map[uuid.UUID]int // Failed attempts by server. maxCompatAttempts means that the check is finished.
}

// run checks each EDS server by opening a tunnel to it, until ctx is done. It skips the connected server, because a new
// tunnel would close the one in use.
func (c *compatChecker) run(ctx context.Context, connected uuid.UUID) {
	for {
		select {
		case <-time.After(compatCheckInterval):
		case <-ctx.Done():
			return
		}
		attempts := map[uuid.UUID]int{connected: maxCompatAttempts}
		for _, server := range liveServers(c.pool.Members()) {
			if server.ID != connected {
				attempts[server.ID] = c.checkServer(ctx, server, c.attempts[server.ID])
			}
		}
		c.attempts = attempts
	}
}

// checkServer makes one attempt, unless the check is finished, and returns the updated number of attempts.
func (c *compatChecker) checkServer(ctx context.Context, server *fleet.Member, attempts int) int {
	if attempts == maxCompatAttempts {
		return attempts
	}
	conn, err := c.pool.Tunnel(ctx, server)
	switch {
	case err == nil:
		_ = conn.Close()
		return maxCompatAttempts // The server accepts agents, so it needs no further check.
	case ctx.Err() != nil:
		return attempts
	case attempts+1 == maxCompatAttempts:
		c.logger.Warn("an EDS server does not accept agents; if it runs an older release, upgrade it, because its "+
			"clients are missing this machine's endpoints", "server", server.Gossip, "err", err)
	}
	return attempts + 1
}
