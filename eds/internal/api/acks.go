package api

import (
	"context"
	"net/netip"

	"github.com/rollcall-fleet/rollcall/eds/internal/loadstats"
	"github.com/rollcall-fleet/rollcall/eds/internal/peers"
	"github.com/rollcall-fleet/rollcall/eds/internal/xds/ledger"
)

// acks are how far the clients of all EDS servers are with one service, and what they report of it.
type acks struct {
	load   loadstats.Loads
	own    ledger.ServiceAcks
	others []peers.ServiceAcks
}

// acksOf asks the other servers for theirs.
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

// clients returns how many ask for the service.
func (s acks) clients() int {
	n := s.own.Clients()
	for _, o := range s.others {
		n += o.Clients
	}
	return n
}

// at returns how far they are with the endpoint at addr.
func (s acks) at(addr netip.AddrPort) ledger.AckStatus {
	st := s.own.At(addr)
	for _, o := range s.others {
		st = o.Place(addr).Add(st)
	}
	return st
}
