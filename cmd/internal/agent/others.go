package agent

import (
	"context"
	"log/slog"
	"net"
	"time"

	"github.com/google/uuid"

	"github.com/rollcall-fleet/rollcall/fleet"
)

// An EDS server is named that has refused so many tunnels in a row: by then gossip has told it of the agent, or given it up.
const (
	tryEvery = 15 * time.Second
	tryTimes = 3
)

// others finds the EDS servers that know nothing of agents, beside the one that hears this agent: their clients lack what runs here.
type others struct {
	pool interface {
		Members() []*fleet.Member
		Tunnel(ctx context.Context, server *fleet.Member) (net.Conn, error)
	}
	logger *slog.Logger
	tried  map[uuid.UUID]int // how often; tryTimes for one of which enough is known
}

// try opens a tunnel to each server once, until ctx ends. It leaves out the one that hears the agent: a tunnel ends the one before.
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

// ask tries a server that was tried so often, and returns how often that is now.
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
