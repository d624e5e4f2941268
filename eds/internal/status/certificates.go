package status

import (
	"fmt"
	"time"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/eds/internal/finding"
	"github.com/rollcall-fleet/rollcall/eds/internal/reports/certreports"
	"github.com/rollcall-fleet/rollcall/eds/internal/xds/ledger"
	"github.com/rollcall-fleet/rollcall/internal/util/plural"
	"github.com/rollcall-fleet/rollcall/internal/util/sanitize"
)

// maxExpiryWarning is how long before its expiry a certificate is reported as a problem. For a short-lived certificate,
// 10% of its lifetime is used if that is shorter.
const maxExpiryWarning = 14 * 24 * time.Hour

// Kind returns KindCertExpiring once the certificate is due for renewal, KindCertExpired once it has expired, and ""
// otherwise.
func (c Certificate) Kind(now time.Time) finding.Kind {
	switch left := c.NotAfter.Sub(now); {
	case left <= 0:
		return finding.KindCertExpired
	case left < min(c.NotAfter.Sub(c.NotBefore)/10, maxExpiryWarning):
		return finding.KindCertExpiring
	default:
		return ""
	}
}

// checkCertificates reports this server's certificates that are in the given state, either expired or expiring.
func (s *statusBuilder) checkCertificates(in Input, kind finding.Kind) {
	for _, c := range in.Certificates {
		if c.Kind(in.Now) != kind {
			continue
		}
		left := c.NotAfter.Sub(in.Now)
		format := "the %s certificate expired %s ago, so clients cannot connect"
		if kind == finding.KindCertExpiring {
			format = "the %s certificate expires in %s, after which clients cannot connect"
		}
		s.addProblem(kind, client.Finding{
			Name:    c.Flag,
			Symptom: fmt.Sprintf(format, c.Flag, formatDays(left.Abs())),
			Advice:  "replace " + c.File,
		})
	}
}

// checkEdgeCertificates reports problems with the certificates that Envoys present to their callers.
func (s *statusBuilder) checkEdgeCertificates(problems []certreports.Problem) {
	for _, p := range problems {
		subject := fmt.Sprintf("%s at %s: %s", sanitize.Name(p.Node), p.From, sanitize.Clean(p.Name))
		s.addProblem(finding.KindEdgeCert, client.Finding{
			Name:    "Envoy " + subject,
			Symptom: "Envoy " + ledger.ShortLabel(subject) + ": " + sanitize.Clean(p.Text),
			Since:   p.Since,
		})
	}
}

// checkCAExpiry adds a note if the fleet's CA is about to be replaced. Machines that have joined need no action.
func (s *statusBuilder) checkCAExpiry(ca CARotation) {
	if !ca.Expires.IsZero() {
		s.addNote(alwaysListed, finding.KindCAExpiring, client.Finding{
			Symptom: fmt.Sprintf("the fleet's CA expires on %s, and a new CA starts signing on %s",
				ca.Expires.UTC().Format(time.DateOnly), ca.NextSignsFrom.UTC().Format(time.DateOnly)),
			Advice: "joined machines get it automatically, but replace any manual copies of ca.pem before then",
		})
	}
}

// formatDays formats a duration like roundDuration, but in whole days from 48 hours up.
func formatDays(d time.Duration) string {
	if d < 48*time.Hour {
		return roundDuration(d).String()
	}
	return plural.Count(int(d/(24*time.Hour)), "day")
}
