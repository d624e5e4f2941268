package status

import (
	"fmt"
	"net/netip"
	"slices"
	"time"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/eds/internal/finding"
	"github.com/rollcall-fleet/rollcall/eds/internal/reports/observed"
	"github.com/rollcall-fleet/rollcall/eds/internal/xds/ledger"
	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/util/sanitize"
)

// lostMachine is a machine that ran an agent, and on which nothing responds any more. Everything that is missing there
// is listed under one finding, however few endpoints the machine had, and even after they have been forgotten.
//
//	The machine ran     It is a problem
//	an EDS server too   for as long as that server is, so time alone never ends it
//	only applications   for as long as its agent is, which ends by itself because an auto-scaler may have removed it
type lostMachine struct {
	name    string
	ip      netip.Addr
	since   time.Time
	dismiss client.Subject // The finding of its EDS server. Zero if it ran none.
	revoke  string         // See revokeCommand.
}

// findLostMachines returns the lost machines, those with an EDS server first. A machine can be listed twice.
func findLostMachines(in Input) (lost []lostMachine) {
	for _, m := range overdueServers(in) {
		if m.AgentMachine == "" || in.Snapshot.Knowledge.IsIsolated() || showsSignsOfLife(in, m.Address.Addr()) {
			continue
		}
		kind, since := finding.KindServerAway, m.StoppedAt
		if since.IsZero() {
			kind, since = finding.KindServerUnreachable, m.LastContact
		}
		lost = append(lost, lostMachine{
			name:    m.AgentMachine,
			ip:      m.Address.Addr(),
			since:   since,
			dismiss: client.Subject{Kind: string(kind), Name: m.Address.String()},
			revoke:  revokeCommand(in, m),
		})
	}
	for _, a := range in.LostAgents {
		if a.MachineGone && !in.Dismissed.Covers(string(finding.KindAgentLost), "", a.Machine, a.Since) {
			lost = append(lost, lostMachine{name: a.Machine, ip: a.IP, since: a.Since})
		}
	}
	return lost
}

// showsSignsOfLife reports whether a member of the gossip pool, an endpoint or a client runs at an IP address.
func showsSignsOfLife(in Input, ip netip.Addr) bool {
	working := observed.WorkingMachines(in.Snapshot)
	hasMember := slices.ContainsFunc(in.Snapshot.Members, func(m *fleet.Member) bool {
		return m.Gossip.Addr() == ip && m.Liveness == fleet.Alive
	})
	hasClient := slices.ContainsFunc(in.Envoys, func(e ledger.Envoy) bool {
		peer, err := netip.ParseAddrPort(e.Peer)
		return err == nil && peer.Addr() == ip
	})
	return working[ip] || hasMember || hasClient
}

func (m lostMachine) hasServer() bool { return m.dismiss.Kind != "" }

// checkLostMachines reports the lost machines that no shared cause covers, and makes each the cause of its endpoints'
// failures. It must run before the checks that look up causes.
func (s *statusBuilder) checkLostMachines(now time.Time, lost []lostMachine) {
	if len(lost) == 0 {
		return
	}
	unexplained := make(map[netip.Addr][]downEndpoint)
	for _, list := range s.causes.downByService {
		for _, d := range list {
			if s.causes.byEndpoint[d.Endpoint] == nil {
				unexplained[d.Addr.Addr()] = append(unexplained[d.Addr.Addr()], d)
			}
		}
	}
	s.causes.lostMachines = make(map[netip.Addr]*cause)
	for _, m := range lost {
		hadOnlyAgent := !m.hasServer() && len(unexplained[m.ip]) == 0 // The agent's own finding says it all.
		if hadOnlyAgent || s.causes.keyForIP(m.ip) != "" {
			continue
		}
		c := &cause{kind: finding.KindMachineDown, name: m.name}
		s.causes.lostMachines[m.ip] = c
		for _, d := range unexplained[m.ip] {
			s.causes.byEndpoint[d.Endpoint] = c
		}
		s.addProblem(finding.KindMachineDown, client.Finding{
			Name:  m.name,
			Since: m.since,
			Symptom: fmt.Sprintf("machine %s has been down or cut off for %s",
				sanitize.Clean(m.name), roundDuration(now.Sub(m.since))),
			Command: "rollcall hosts",
		})
	}
}

// adviseOnLostMachines makes the finding that covers a machine with an EDS server say what ends it, because
// `rollcall status` prints the text and commands of root causes only.
func (s *statusBuilder) adviseOnLostMachines(lost []lostMachine) {
	for _, m := range lost {
		if !m.hasServer() {
			continue
		}
		key := s.causes.keyForIP(m.ip)
		for i := range s.Problems {
			if f := &s.Problems[i]; keyOf(f) == key && f.Then == "" {
				f.Advice = joinClauses(f.Advice, "EDS server "+m.dismiss.Name+" is missing too")
				offerRevocation(f, m.revoke)
				f.Then, f.ThenDismisses = finding.DismissCommand(m.dismiss), true
			}
		}
	}
}
