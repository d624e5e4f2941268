package status

import (
	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/eds/internal/finding"
	"github.com/rollcall-fleet/rollcall/eds/internal/sitecerts"
	"github.com/rollcall-fleet/rollcall/internal/util/sanitize"
)

// checkSiteCertificates reports the hosts whose automatic certificate is missing or overdue.
func (s *statusBuilder) checkSiteCertificates(findings []sitecerts.Finding) {
	notes := 0
	for _, f := range findings {
		found := client.Finding{Name: f.Host, Text: sanitize.Clean(f.Text), Since: f.Since, Command: "rollcall certs list"}
		if f.IsProblem {
			s.addProblem(finding.KindSiteCert, found)
			continue
		}
		notes++
		s.addNote(notes, finding.KindSiteCert, found)
	}
}
