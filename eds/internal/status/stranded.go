package status

import (
	"fmt"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/eds/internal/finding"
	"github.com/rollcall-fleet/rollcall/eds/internal/reports/observed"
)

// checkStrandedContainers adds a note for each container that stopped with its engine and has not started again. No other
// check reports it, because the engine's shutdown looks like a deliberate stop.
func (s *statusBuilder) checkStrandedContainers(agents []observed.AgentReport) {
	listed := 0
	for _, a := range agents {
		for _, c := range a.Stranded {
			listed++
			if listed > maxListedContainers {
				return
			}
			s.addNote(alwaysListed, finding.KindContainer, client.Finding{
				Service: c.Service,
				Name:    a.Name + "/" + c.Container,
				Since:   c.Since,
				Symptom: fmt.Sprintf("%s: container %s on machine %s stopped with its container engine, and its restart "+
					"policy %q has not brought it back", c.Service, c.Container, a.Name, c.RestartPolicy),
				Advice: "start, replace or remove it",
			})
		}
	}
}
