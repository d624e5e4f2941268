package status

import (
	"slices"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/eds/internal/finding"
	"github.com/rollcall-fleet/rollcall/eds/internal/sitecerts"
	"github.com/rollcall-fleet/rollcall/internal/util/sanitize"
)

const listCertsCommand = "rollcall certs list"

// checkSiteCertificates reports the hosts whose automatic certificate is missing or overdue.
func (s *statusBuilder) checkSiteCertificates(findings []sitecerts.Finding) {
	notes := 0
	for _, f := range findings {
		found := client.Finding{Name: f.Host, Symptom: sanitize.Clean(f.Text), Since: f.Since, Command: listCertsCommand}
		if f.IsProblem {
			s.addProblem(finding.KindSiteCert, found)
			continue
		}
		notes++
		s.addNote(notes, finding.KindSiteCert, found)
	}
}

// withRenewalAdvice adds the remedy to a finding about a host's expired certificate.
func withRenewalAdvice(f client.Finding, automatic []sitecerts.Finding, host string) client.Finding {
	isOverdue := slices.ContainsFunc(automatic, func(c sitecerts.Finding) bool { return c.Host == host && c.IsProblem })
	if !isOverdue {
		// Either the certificate is the user's own, or an Envoy has missed a renewal. The list shows the latter, but it is
		// not the finding's command, because it fails without --auto-https.
		f.Advice = joinClauses(f.Advice, "renew Envoy's certificate file, or run `"+listCertsCommand+"` if you use --auto-https")
		return f
	}
	f.Advice = joinClauses(f.Advice, "its automatic renewal is overdue")
	f.Command = listCertsCommand
	f.Because = findingKey(string(finding.KindSiteCert), "", host)
	return f
}
