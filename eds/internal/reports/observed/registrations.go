package observed

import (
	"net/netip"
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/agentproto"
)

// AgentReport is the latest report of an agent that is connected to this server. Its texts are safe to display.
type AgentReport struct {
	IP netip.Addr
	agentproto.MachineReport
	SelfRegistered []SelfRegisteredContainer
}

// SelfRegisteredContainer is a container whose address has another registration, which takes precedence over the agent's.
// The texts of its members must be sanitized before they are displayed.
type SelfRegisteredContainer struct {
	Labels      *fleet.Member // What the container's labels ask for.
	Application *fleet.Member // The registration that has the address.
}

// UnreadyEndpoint is an endpoint that tries to register over HTTP but fails its first health check.
type UnreadyEndpoint struct {
	Service     string
	Addr        netip.AddrPort
	Failure     string
	Since, Last time.Time // The times of its first and latest registration attempts.
}

// RejectedRegistration is a request to register that this server answered with an error.
type RejectedRegistration struct {
	Service     string     // Empty if the request did not contain a name.
	Sender      netip.Addr // The machine that sent the request.
	Reason      string
	Since, Last time.Time // The times of the first and the latest rejection.
}

// ReplacedService is a service that was still running when another service registered its address.
type ReplacedService struct {
	Addr                 netip.AddrPort
	Service, Replacement string
	Since                time.Time
}

// IsResolved reports whether the sender has registered the service since the latest rejection.
func (r RejectedRegistration) IsResolved(snap *registry.Snapshot) bool {
	svc, _ := snap.Find(r.Service)
	return hasRegisteredSince(svc, r.Sender, r.Last)
}

// IsResolved reports whether the service has since registered again on the same machine.
func (r ReplacedService) IsResolved(snap *registry.Snapshot) bool {
	svc, _ := snap.Find(r.Service)
	return hasRegisteredSince(svc, r.Addr.Addr(), r.Since)
}

// hasRegisteredSince reports whether an endpoint on a machine was registered after the given time. That is how this
// server learns that the sender has succeeded at another EDS server.
func hasRegisteredSince(svc registry.Service, machine netip.Addr, since time.Time) bool {
	for ep := range svc.Each() {
		if ep.Addr.Addr() == machine && ep.Started.After(since) {
			return true
		}
	}
	return false
}
