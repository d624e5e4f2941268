package notify

import (
	"crypto/sha256"
	"encoding/hex"
	"time"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/eds/internal/finding"
	"github.com/rollcall-fleet/rollcall/internal/util/sanitize"
)

// Condition is a problem that needs an operator's attention, such as a service without endpoints. If it lasts long
// enough, its alert fires. Alert, Service and Subject identify it, while its text may change.
type Condition struct {
	Alert    string `json:"alert"` // The alert's name, which is its heading in docs/alerts.md.
	Severity string `json:"severity"`
	Service  string `json:"service,omitempty"`
	Subject  string `json:"subject,omitempty"` // The endpoint, Envoy or EDS server that is affected.
	Text     string `json:"text"`
	Command  string `json:"command,omitempty"` // A command that shows more detail.
	// The key of the problem that is the root cause of this one, as reported by GET /status.
	Cause string `json:"because,omitempty"`
}

// fingerprint identifies a condition across servers and over time.
func (c Condition) fingerprint() string {
	sum := sha256.Sum256([]byte(c.Alert + "\x00" + c.Service + "\x00" + c.Subject))
	return hex.EncodeToString(sum[:8])
}

func (c Condition) size() int {
	return len(c.Alert) + len(c.Severity) + len(c.Service) +
		len(c.Subject) + len(c.Text) + len(c.Command) + len(c.Cause)
}

// defaultPendingFor returns how long a condition must last before the named alert fires.
func defaultPendingFor(name string) time.Duration {
	for row := range finding.All() {
		if row.Alert.Name == name {
			return row.Alert.PendingFor
		}
	}
	return time.Minute // The alert comes from a newer release.
}

// conditionsOf converts the problems of a verdict to conditions. Until this server has settled (finished discovering
// the fleet), that is the only condition. The failure of notifications themselves is left to Prometheus.
func conditionsOf(v *client.Verdict) (conditions []Condition) {
	for _, p := range v.Problems {
		kind := finding.Kind(p.Kind)
		if !v.Settled && kind != finding.KindUnsettled {
			continue
		}
		row := finding.Lookup(p.Kind)
		if row.Alert.Name == "" || kind == finding.KindNotifyFailed {
			continue
		}
		conditions = append(conditions, Condition{
			Alert:    row.Alert.Name,
			Severity: row.Alert.Severity,
			Service:  p.Service,
			Subject:  finding.AlertSubject(p.Finding),
			Text:     sanitize.Clip(p.Text, finding.MaxNotifiedBytes),
			Command:  p.Command,
			Cause:    p.Because,
		})
	}
	return conditions
}
