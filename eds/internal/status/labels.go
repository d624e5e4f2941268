package status

import (
	"fmt"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/eds/internal/finding"
	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
	"github.com/rollcall-fleet/rollcall/eds/internal/reports/observed"
	"github.com/rollcall-fleet/rollcall/internal/agentproto"
)

// checkContainerLabels adds one note for each container that is registered, but whose labels need a change. The notes are
// not of finding.KindContainer, whose readers take the container to be out of service.
func (s *statusBuilder) checkContainerLabels(in Input) {
	listed := 0
	for _, a := range in.Agents {
		for _, m := range labelMistakesOf(a, in.Snapshot) {
			listed++
			if listed > maxListedContainers {
				return
			}
			s.addNote(alwaysListed, finding.KindLabel, client.Finding{
				Service: m.Service,
				Name:    a.Name + "/" + m.Container,
				Symptom: fmt.Sprintf("%s: container %s on machine %s: %s", m.Service, m.Container, a.Name, m.Reason),
			})
		}
	}
}

// labelMistakesOf returns the mistakes that an agent reports, and the HEALTHCHECKs that may outlast a hold. It joins the
// reasons for each container and service, because those identify a note.
func labelMistakesOf(a observed.AgentReport, snap *registry.Snapshot) (joined []agentproto.LabelMistake) {
	add := func(m agentproto.LabelMistake) {
		for i, known := range joined {
			if known.Container == m.Container && known.Service == m.Service {
				joined[i].Reason += "; " + m.Reason
				return
			}
		}
		joined = append(joined, m)
	}
	for _, m := range a.LabelMistakes {
		add(m)
	}
	for _, c := range a.ImageChecks {
		svc, _ := snap.Find(c.Service)
		if warning := agentproto.ImageCheckWarning(c.Interval, svc.HoldTime()); warning != "" {
			add(agentproto.LabelMistake{Container: c.Container, Service: c.Service, Reason: warning})
		}
	}
	return joined
}
