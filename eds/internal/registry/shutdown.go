package registry

import (
	"slices"
	"strings"
	"time"

	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/agentproto"
)

// The causes of an endpoint whose agent has announced a shutdown. The history stores them, so they must not change.
const (
	causeShuttingDown = "its machine is shutting down"
	causeShutDown     = "its machine has shut down"
)

// IsShutdownCause reports whether a result of Service.Cause says that the endpoint's machine was shut down.
func IsShutdownCause(cause string) bool { return cause == causeShuttingDown || cause == causeShutDown }

// describeShutdown returns "" unless ep is down because its machine was shut down.
func (ep *Endpoint) describeShutdown() string {
	switch {
	case ep.healthDetail != agentproto.ShutdownDetail:
		return ""
	case ep.State == StateUnhealthy:
		return causeShuttingDown
	case ep.State == StateDead:
		return causeShutDown
	default:
		return ""
	}
}

// agentExitPeriod is how long an agent may still appear alive after it has reported its machine's shutdown.
const agentExitPeriod = 15 * time.Second

// IsMissingAfterReboot reports whether ep is a container that stopped with its machine, and the machine's agent is back.
func (snap *Snapshot) IsMissingAfterReboot(now time.Time, ep *Endpoint) bool {
	if ep.describeShutdown() != causeShutDown || agentproto.ContainerKey(ep.Tags) == "" {
		return false
	}
	return slices.ContainsFunc(snap.Members, func(m *fleet.Member) bool {
		if !ep.HasLiveAgent(m) || m.Endpoint.Health == fleet.Draining {
			return false
		}
		// A server that has restarted too may have learned of the new agent before it learned of ep.
		return m.Since.After(ep.Since) || now.Sub(ep.Since) > agentExitPeriod
	})
}

// CurrentCause is like Service.Cause, but does not say that a machine has shut down once it is running again.
func (snap *Snapshot) CurrentCause(now time.Time, s *Service, ep *Endpoint) string {
	if snap.IsMissingAfterReboot(now, ep) {
		return strings.Replace(s.Cause(ep), causeShutDown, "its machine has rebooted", 1)
	}
	return s.Cause(ep)
}

// HasLiveAgent reports whether m is a live agent on the machine of ep. The address finds an agent that has changed its name.
func (ep *Endpoint) HasLiveAgent(m *fleet.Member) bool {
	if m.Role != fleet.RoleAgent || m.Liveness != fleet.Alive {
		return false
	}
	return m.Endpoint.Tags[agentproto.TagMachine] == ep.Tags[agentproto.TagMachine] || m.Gossip.Addr() == ep.Addr.Addr()
}
