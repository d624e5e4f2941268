package status

import (
	"fmt"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/eds/internal/finding"
	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
)

// checkMaintenance adds a note for each endpoint in Consul's maintenance mode. Like a drain without an expiry, that mode
// is not a problem, but is easy to forget.
func (s *statusBuilder) checkMaintenance(snap *registry.Snapshot) {
	notes := 0
	for _, svc := range snap.Services {
		for e := range svc.Each() {
			if !e.IsInMaintenance() {
				continue
			}
			text := fmt.Sprintf("%s: %s is in maintenance until that is turned off", svc.Name, e.Addr)
			if reason := e.MaintenanceReason(); reason != "" {
				text += " (" + reason + ")"
			}
			notes++
			s.addNote(notes, finding.KindOverridePermanent, client.Finding{
				Service: svc.Name,
				Name:    e.Addr.String(),
				Symptom: text,
				Command: whyCommand(svc.Name, e.Addr),
				Since:   e.Since,
			})
		}
	}
}
