package status

import (
	"fmt"
	"net/netip"
	"slices"
	"time"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/eds/internal/finding"
	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
	"github.com/rollcall-fleet/rollcall/eds/internal/reports/observed"
)

// agentEffectLead is how much earlier than LostAgent.Since the effects of an agent's failure may begin, because it
// takes time to notice the failure.
const agentEffectLead = 30 * time.Second

// checkLostAgents reports the machines whose agent has failed. If the whole machine has failed, the agent is one of the
// effects. Otherwise the agent is the cause of what has happened to the machine's registrations since.
func (s *statusBuilder) checkLostAgents(in Input) {
	for _, a := range in.LostAgents {
		f := dismissible(finding.KindAgentLost, client.Finding{
			Name:    a.Machine,
			Since:   a.Since,
			Command: "rollcall members",
		})
		f.Symptom, f.Advice = describeLostAgent(a, in.Now)
		if a.MachineGone {
			f.Because = s.causes.keyForIP(a.IP)
		} else {
			// If the machine also has a KindUnconfirmed finding, that is the cause, because it explains the
			// consequences in more detail.
			f.Because = findingKey(string(finding.KindUnconfirmed), "", a.Machine)
			if !in.Dismissed.Covers(string(finding.KindAgentLost), "", a.Machine, a.Since) {
				s.attributeToAgent(in.Snapshot, a)
			}
		}
		s.addProblem(finding.KindAgentLost, f)
	}
}

func describeLostAgent(a observed.LostAgent, now time.Time) (symptom, advice string) {
	age := roundDuration(now.Sub(a.Since))
	machine := a.Machine
	if machine != a.IP.String() {
		machine += " (" + a.IP.String() + ")"
	}
	switch {
	case a.Running:
		return fmt.Sprintf("the agent on machine %s is running, but has not been connected to any EDS server for %s, so "+
			"nothing new can register through it", machine, age), "check its log, and allow TCP to the EDS servers' gossip port"
	case a.MachineGone:
		return fmt.Sprintf("the agent on machine %s has not responded for %s, and nothing else on that machine responds",
			machine, age), ""
	default:
		return fmt.Sprintf("the agent on machine %s has not responded for %s, so nothing new can register through it",
			machine, age), "restart rollcall agent there"
	}
}

// attributeToAgent makes a lost agent the cause of the findings that concern only what it had registered or relayed.
// Without the agent, those registrations are not renewed, and an application that restarts is not registered again.
func (s *statusBuilder) attributeToAgent(snap *registry.Snapshot, a observed.LostAgent) {
	isEffect := func(d downEndpoint) bool {
		m, known := snap.Member(d.ID)
		isRegisteredThere := known && m.Registered.By != "" && d.Addr.Addr() == a.IP
		return isRegisteredThere && d.Since.After(a.Since.Add(-agentEffectLead))
	}
	areEffects := func(list []downEndpoint) bool {
		return len(list) > 0 && !slices.ContainsFunc(list, func(d downEndpoint) bool { return !isEffect(d) })
	}
	outages := make(map[string]bool)
	for _, c := range s.causes.found {
		outages[c.key()] = areEffects(c.endpoints)
	}
	s.attribute(findingKey(string(finding.KindAgentLost), "", a.Machine), func(f *client.Finding) bool {
		down := s.causes.downByService[f.Service]
		switch finding.Kind(f.Kind) {
		case finding.KindRenewalOverdue:
			addr, _ := netip.ParseAddrPort(f.Name) // The name is an endpoint's address or a machine's name.
			return f.Name == a.Machine || addr.Addr() == a.IP
		case finding.KindEndpointLost:
			return slices.ContainsFunc(down, func(d downEndpoint) bool { return isEffect(d) && d.Addr.String() == f.Name })
		case finding.KindZoneDown, finding.KindMachineDown, finding.KindVersionDown:
			return outages[keyOf(f)]
		default:
			return isAboutLostEndpoints(f) && areEffects(down)
		}
	})
}
