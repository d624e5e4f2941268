package api

import (
	"context"
	"net/netip"

	"github.com/rollcall-fleet/rollcall/eds/internal/loadstats"
	"github.com/rollcall-fleet/rollcall/eds/internal/peers"
	"github.com/rollcall-fleet/rollcall/eds/internal/xds/ledger"
)

// fleetAcks holds the ACK state and the load reports for one service, covering the clients of all EDS servers.
type acks struct {
	load   loadstats.Loads
	own    ledger.ServiceAcks
	others []peers.ServiceAcks
}

// collectAcks queries the other EDS servers, and combines their ACK state for each service with this server's.
func (a *api) acksOf(ctx context.Context, services ...string) map[string]acks {
	all, heard := make(map[string]acks, len(services)), a.Peers.Acks(ctx, services, nil)
	for _, name := range services {
		of := acks{load: a.Loads.Of(name), own: a.Standings(name)}
		for _, h := range heard {
			if s, some := h.Services[name]; some {
				of.others, of.load = append(of.others, s), of.load.With(s.Report, s.Load, s.Loads())
			}
		}
		all[name] = of
	}
	return all
}

// clientCount returns the number of clients that subscribe to the service.
func (s acks) clients() int {
	n := s.own.Clients()
	for _, o := range s.others {
		n += o.Clients
	}
	return n
}

// statusAt returns how many clients have acknowledged the current state of the endpoint at addr.
func (s acks) at(addr netip.AddrPort) ledger.AckStatus {
	st := s.own.At(addr)
	for _, o := range s.others {
		st = o.Place(addr).Add(st)
	}
	return st
}
