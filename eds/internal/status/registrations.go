package status

import (
	"cmp"
	"fmt"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/eds/internal/finding"
	"github.com/rollcall-fleet/rollcall/internal/util/sanitize"
)

// checkRejectedRegistrations reports rejected requests, because many client libraries hide the error. A rejection is a
// problem if its service has no endpoint in service, and a note otherwise.
func (s *statusBuilder) checkRejectedRegistrations(in Input) {
	notes := 0
	for _, r := range in.RejectedRegistrations {
		svc, _ := in.Snapshot.Find(r.Service)
		name := sanitize.Clean(r.Service)
		if r.IsResolved(in.Snapshot) ||
			in.Dismissed.Covers(string(finding.KindRegistrationRejected), name, r.Sender.String(), r.Since) {
			continue
		}
		found := dismissible(finding.KindRegistrationRejected, client.Finding{
			Service: name,
			Name:    r.Sender.String(),
			Since:   r.Since,
			Symptom: fmt.Sprintf("%s: a registration from %s was rejected: %s (correct the request on that machine)",
				cmp.Or(name, "a service without a name"), r.Sender, sanitize.Clean(r.Reason)),
		})
		if served, _ := svc.Count(); served == 0 {
			s.addProblem(finding.KindRegistrationRejected, found)
			continue
		}
		notes++
		s.addNote(notes, finding.KindRegistrationRejected, found)
	}
}

// checkReplacedServices reports services that lost their address to another service, unless they have since registered
// again on the same machine.
func (s *statusBuilder) checkReplacedServices(in Input) {
	for _, r := range in.ReplacedServices {
		if r.IsResolved(in.Snapshot) {
			continue
		}
		s.addProblem(finding.KindServiceReplaced, client.Finding{
			Service: r.Service,
			Name:    r.Addr.String(),
			Since:   r.Since,
			Symptom: fmt.Sprintf("%s was still running at %s when %s registered the same address and replaced it",
				r.Service, r.Addr, r.Replacement),
			Advice:  "give each service its own port",
			Command: "rollcall hosts " + shellQuote(r.Replacement),
		})
	}
}
