package roster

import (
	"maps"
	"net/netip"
	"slices"
	"time"

	"github.com/rollcall-fleet/rollcall/fleet"
)

// Missing is a server that should be running, but is lost or has shut down.
type Missing struct {
	Record
	JoinedAs string // The name of its machine in `rollcall machines`. Empty if it is unknown.
}

// Missing returns the servers that should be running but are not, sorted by address. Only the status reads it. A server
// that has shut down stays Left for all other purposes, because it has no clients and cannot be a witness.
func (r *Roster) Missing() (missing []Missing) {
	servers := r.Servers()
	r.mu.Lock()
	defer r.mu.Unlock()
	records := slices.Collect(maps.Values(r.stopped))
	for _, s := range servers {
		if h := r.known[s.ID]; h != nil && s.State == Lost {
			records = append(records, h.Record)
		}
	}
	slices.SortFunc(records, func(a, b Record) int { return a.Address.Compare(b.Address) })
	for _, record := range records {
		name, _ := r.opts.JoinedAs(record.Address.Addr())
		missing = append(missing, Missing{record, name})
	}
	return missing
}

// trackStopped notes the servers that have just shut down, and drops those that are no longer expected. Time alone never
// drops a server. The caller holds mu, and has not yet called history.remember for this list.
//
//	The stopped server is dropped if               Because
//	its machine is not, or no longer, joined       nothing says that the machine is meant to stay
//	a server is active or lost at its address      it has returned
//	the fleet has as many servers as ever          a server at another address has replaced it
//	an operator has dismissed it                   it was stopped for good
func (r *Roster) trackStopped(now time.Time, list List, numActive int) {
	for _, s := range list {
		h := r.known[s.ID]
		hasStopped := s.State == Left || s.State == Leaving
		if hasStopped && h.isRemembered && len(r.stopped) < maxRemembered {
			record := h.Record
			record.StoppedAt = now.UTC()
			r.stopped[s.Gossip] = record
		}
	}
	maps.DeleteFunc(r.stopped, func(address netip.AddrPort, record Record) bool {
		_, isJoined := r.opts.JoinedAs(address.Addr())
		hasReturned := slices.ContainsFunc(list, func(s Server) bool {
			return s.Gossip == address && (s.State == Active || s.State == Lost)
		})
		// This server has that address if it was restored from another server's backup.
		isSelf := slices.ContainsFunc(r.poolServers, func(m *fleet.Member) bool {
			return m.Gossip == address && m.ID == r.opts.Self
		})
		isReplaced := isSelf || numActive >= record.MostActive
		return !isJoined || hasReturned || isReplaced || r.opts.IsStopDismissed(address, record.StoppedAt)
	})
}

// agentsAlongside returns the machine names of the live agents that have the IP address of one of the servers.
func agentsAlongside(servers, pool []*fleet.Member, machineTag string) map[netip.Addr]string {
	names := make(map[netip.Addr]string, len(servers))
	for _, m := range servers {
		names[m.Gossip.Addr()] = ""
	}
	for _, m := range pool {
		if m.Role != fleet.RoleAgent || m.Liveness != fleet.Alive || m.Quarantine != "" {
			continue
		}
		if _, hasServer := names[m.Gossip.Addr()]; hasServer {
			names[m.Gossip.Addr()] = m.Endpoint.Tags[machineTag]
		}
	}
	return names
}
