package agentserver

import (
	"context"
	"errors"
	"net/netip"
	"syscall"

	"github.com/google/uuid"

	"github.com/rollcall-fleet/rollcall/fleet"
)

// MachineCheck looks for any sign of life from an agent's machine.
type MachineCheck struct {
	Pool    Pool
	Connect func(ctx context.Context, addr netip.AddrPort) error // Opens a connection and closes it again.
	// AnswersOthers reports whether a member answers when other members challenge it.
	AnswersOthers func(ctx context.Context, m *fleet.Member) bool
}

// PortsAnswer reports whether the machine's kernel accepts or refuses a connection to one of the ports.
func (c MachineCheck) PortsAnswer(ctx context.Context, ports []netip.AddrPort) bool {
	return c.IsUp(ctx, uuid.Nil, ports)
}

// IsUp is like PortsAnswer, but also tries the agent's gossip port, and accepts an answer from the agent to this server
// or to other members.
func (c MachineCheck) IsUp(ctx context.Context, agent uuid.UUID, ports []netip.AddrPort) bool {
	var checks []func() bool
	members := c.Pool.Members()
	if i, known := fleet.FindMember(members, agent); known && members[i].Gossip.IsValid() {
		m := members[i]
		ports = append(ports, m.Gossip)
		checks = append(checks,
			func() bool { return c.Pool.Ping(ctx, m.ID, m.Gossip) },
			func() bool { return c.AnswersOthers(ctx, m) },
		)
	}
	for _, port := range ports {
		checks = append(checks, func() bool {
			err := c.Connect(ctx, port)
			return err == nil || errors.Is(err, syscall.ECONNREFUSED)
		})
	}
	results := make(chan bool, len(checks)) // Each check returns when ctx is done.
	for _, check := range checks {
		go func() { results <- check() }()
	}
	for range checks {
		if <-results {
			return true
		}
	}
	return false
}
