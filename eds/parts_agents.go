package eds

import (
	"context"
	"net/netip"

	"github.com/rollcall-fleet/rollcall/eds/internal/peers"
	"github.com/rollcall-fleet/rollcall/eds/internal/xds/ledger"
)

// fleetAcks returns a function that reports which clients, of all EDS servers, have acknowledged an endpoint.
func fleetAcks(
	local *ackParts,
	otherServers *peers.Peers,
) func(ctx context.Context, service string, addr netip.AddrPort) ledger.AckStatus {
	return func(ctx context.Context, service string, addr netip.AddrPort) ledger.AckStatus {
		status := local.xdsAcks(service).StatusAt(addr)
		for _, remote := range otherServers.Acks(ctx, []string{service}, nil) {
			status = remote.Services[service].AckAt(addr).Add(status)
		}
		return status
	}
}
