package api

import (
	"context"
	"net/netip"

	"github.com/rollcall-fleet/rollcall/eds/internal/loadstats"
	"github.com/rollcall-fleet/rollcall/eds/internal/peers"
	"github.com/rollcall-fleet/rollcall/eds/internal/xds/ledger"
)

// fleetAcks holds, for one service, which updates its xDS clients have acknowledged (ACKed) and the load that they
// report. Each client is connected to only one EDS server, so this combines the local state with that of the other
// servers.
type fleetAcks struct {
	load   loadstats.Loads
	local  ledger.ServiceAcks
	remote []peers.ServiceAcks
}

// collectAcks queries the other EDS servers, and combines their ACK state for each service with this server's.
func (a *apiHandler) collectAcks(ctx context.Context, services ...string) map[string]fleetAcks {
	all, peerAcks := make(map[string]fleetAcks, len(services)), a.Peers.Acks(ctx, services, nil)
	for _, name := range services {
		service := fleetAcks{load: a.Loads.Loads(name), local: a.ServiceAcks(name)}
		for _, peerState := range peerAcks {
			if s, ok := peerState.Services[name]; ok {
				service.remote, service.load = append(service.remote,
					s), service.load.With(s.Reporting, s.Load, s.Loads())
			}
		}
		all[name] = service
	}
	return all
}

// clientCount returns the number of clients that subscribe to the service.
func (s fleetAcks) clientCount() int {
	n := s.local.Clients()
	for _, o := range s.remote {
		n += o.Clients
	}
	return n
}

// statusAt returns how many clients have acknowledged the current state of the endpoint at addr.
func (s fleetAcks) statusAt(addr netip.AddrPort) ledger.AckStatus {
	ackStatus := s.local.StatusAt(addr)
	for _, o := range s.remote {
		ackStatus = o.AckAt(addr).Add(ackStatus)
	}
	return ackStatus
}
