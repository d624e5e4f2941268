package agentserver

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/netip"

	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
	"github.com/rollcall-fleet/rollcall/eds/internal/web/sender"
	"github.com/rollcall-fleet/rollcall/internal/agentproto"
)

// serveRollout tells an agent whether one of its endpoints is in service, and which clients have not acknowledged it
// yet. `rollcall replace` keeps the old container until all have.
func (s *Server) serveRollout(w http.ResponseWriter, r *http.Request) {
	service := r.URL.Query().Get(agentproto.ParamService)
	addr, err := netip.ParseAddrPort(r.URL.Query().Get(agentproto.ParamAddr))
	if err != nil {
		http.Error(w, fmt.Sprintf("%s: %v", agentproto.ParamAddr, err), http.StatusBadRequest)
		return
	}
	from, err := sender.Address(r)
	if err == nil {
		err = sender.CheckAddress(from, addr, s.Allow)
	}
	rollout := s.decisionAbout(service, addr)
	if err != nil { // An agent learns nothing about the endpoints of other machines.
		rollout = agentproto.Rollout{Cause: err.Error()}
	}
	if rollout.Served {
		acks := s.FleetAcks(r.Context(), service, addr)
		rollout.Clients, rollout.Behind = acks.Total, acks.Behind
		if acks.InService { // Otherwise the acknowledgements are for an update that did not include the endpoint.
			rollout.Acked = acks.NumAcked
		}
	}
	w.Header().Set("Content-Type", "application/json")
	_ = json.NewEncoder(w).Encode(rollout) // It fails only if the agent has disconnected.
}

// decisionAbout returns the registry's current decision about the endpoint of a service at addr.
func (s *Server) decisionAbout(service string, addr netip.AddrPort) (rollout agentproto.Rollout) {
	snap := s.current.Load()
	if snap == nil {
		return rollout
	}
	svc, _ := snap.Find(service)
	if atAddr := svc.EndpointsAt(addr); len(atAddr) > 0 {
		// An endpoint that is down can still be in service, if the guard keeps it.
		if rollout.Served = atAddr[0].Served && !atAddr[0].IsDown(); !rollout.Served {
			rollout.Cause = svc.Cause(atAddr[0])
		}
		rollout.Failing = describeFailingRequests(atAddr[0])
	}
	return rollout
}

// describeFailingRequests returns the registry's verdict that requests to ep fail, or "" if there is none. A penalty
// counts too, because it comes sooner, and can leave the endpoint too few requests ever to be judged as StateLying.
func describeFailingRequests(ep *registry.Endpoint) string {
	switch {
	case ep.State == registry.StateLying:
		return fmt.Sprintf("all requests to %s fail", ep.Addr)
	case ep.Penalized:
		return fmt.Sprintf("most requests to %s fail", ep.Addr)
	default:
		return ""
	}
}
