package status

import (
	"fmt"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/eds/internal/dns"
	"github.com/rollcall-fleet/rollcall/eds/internal/finding"
)

// checkDNSCollisions reports services that are missing from DNS because another service's name differs only in case.
func (s *statusBuilder) checkDNSCollisions(taken []dns.Conflict) {
	for _, t := range taken {
		s.addProblem(finding.KindDNSNameTaken, client.Finding{
			Service: t.Service,
			Symptom: fmt.Sprintf("%s: not in DNS because its name differs from %s only in case", t.Service, t.Owner),
			Advice:  "rename one of them",
			Command: "rollcall hosts " + shellQuote(t.Service),
		})
	}
}

// checkDNSGaps adds notes about services that have no valid DNS name, and about DNS responses that cannot hold all
// endpoints.
func (s *statusBuilder) checkDNSGaps(gaps dns.Gaps) {
	for i, name := range gaps.Unnamed {
		s.addNote(i+1, finding.KindNoDNSName, client.Finding{
			Service: name,
			Symptom: name + ": not in DNS because a name must be at most 62 letters, digits, hyphens and underscores",
		})
	}
	for i, c := range gaps.Truncations {
		s.addNote(i+1, finding.KindDNSTruncated, client.Finding{
			Service: c.Service,
			Name:    c.Type,
			Symptom: fmt.Sprintf("%s: a DNS response fits only %d of %d %s records, so each resolver gets a subset",
				c.Service, c.Fit, c.Total, c.Type),
		})
	}
}
