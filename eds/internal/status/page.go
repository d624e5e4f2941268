package status

import (
	"fmt"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/eds/internal/loadstats"
	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
)

// attemptsWithoutPage returns the attempts that this server's clients report for a service. The 5xx responses of a page do
// not count as failures during planned maintenance, or once the page has ended. Attempts that got no connection always do.
func attemptsWithoutPage(in Input, svc *registry.Service) loadstats.Requests {
	t := in.Traffic[svc.Name]
	hasPageJustEnded := in.Outcomes.HadPage[svc.Name] && !svc.ShowsPage()
	if hasPageJustEnded || svc.PlannedMaintenanceLeft(in.Now) > 0 {
		t.Requests.Failed = t.Unconnected
	}
	return t.Requests
}

// describePlannedMaintenance returns the note that replaces the problems about the 5xx responses of a page.
func describePlannedMaintenance(in Input, svc *registry.Service) client.Finding {
	return client.Finding{
		Service: svc.Name,
		Since:   svc.List.Since,
		Command: "rollcall hosts " + shellQuote(svc.Name),
		Symptom: fmt.Sprintf("%s: %s looks like a maintenance page, so its 5xx responses raise no alert for another %s, "+
			"but failures to reach it do",
			svc.Name, describePin(in.Now, svc.List), roundDuration(svc.PlannedMaintenanceLeft(in.Now))),
	}
}
