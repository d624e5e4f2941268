package notify

import (
	"crypto/sha256"
	"encoding/hex"
	"time"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/eds/internal/readers/status"
	"github.com/rollcall-fleet/rollcall/internal/util/sanitize"
)

const maxTextLen = 500 // In bytes. An Envoy's NACK message can have thousands.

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

// alertRule gives a kind of problem its alert name and severity, and how long it must last before it fires.
type alertRule struct {
	name, severity string
	pendingFor     time.Duration
}

// alertRules has a rule for each kind of problem, except for the failure of notifications themselves. Alerts that also
// appear in packaging/prometheus/rules.yaml must match their definition there.
var alertRules = map[status.Kind]alertRule{
	status.KindUnsettled:         {"RollcallServerNotSettled", "critical", time.Minute},
	status.KindIsolated:          {"RollcallServerIsolated", "critical", time.Minute},
	status.KindRestored:          {"RollcallServerRestored", "warning", time.Minute},
	status.KindOtherFleet:        {"RollcallSecondFleet", "critical", time.Minute},
	status.KindDisk:              {"RollcallDiskFails", "warning", time.Minute},
	status.KindFile:              {"RollcallFileNotFollowed", "warning", time.Minute},
	status.KindCertExpired:       {"RollcallCertificateExpired", "critical", time.Minute},
	status.KindEmpty:             {"RollcallServiceHasNoEndpoint", "critical", time.Minute},
	status.KindGuarded:           {"RollcallGuardActive", "warning", 2 * time.Minute},
	status.KindFailsRequests:     {"RollcallEndpointFailsRequests", "critical", time.Minute},
	status.KindStalled:           {"RollcallEndpointStalled", "critical", time.Minute},
	status.KindPartition:         {"RollcallZoneCutOff", "warning", time.Minute},
	status.KindSplit:             {"RollcallShareNotMet", "warning", time.Minute},
	status.KindRefused:           {"RollcallMembersRefused", "warning", 2 * time.Minute},
	status.KindRouteConflict:     {"RollcallRouteConflict", "warning", 2 * time.Minute},
	status.KindClientBehind:      {"RollcallEnvoyBehind", "warning", time.Minute},
	status.KindClientCutOff:      {"RollcallEnvoyCutOff", "warning", time.Minute},
	status.KindEnvoyFailing:      {"RollcallEnvoyFailing", "critical", 2 * time.Minute},
	status.KindClientNACK:        {"RollcallEnvoyRefuses", "critical", time.Minute},
	status.KindClientDenied:      {"RollcallEnvoyDenied", "warning", 2 * time.Minute},
	status.KindClonedMachine:     {"RollcallMachineCloned", "warning", time.Minute},
	status.KindExposed:           {"RollcallInternalServiceExposed", "critical", time.Minute},
	status.KindEdgeCert:          {"RollcallEnvoyCertificate", "warning", time.Minute},
	status.KindSiteCert:          {"RollcallSiteCertificate", "warning", 5 * time.Minute},
	status.KindServerUnreachable: {"RollcallServerSilent", "warning", time.Minute},
	status.KindServerDisagrees:   {"RollcallServersDisagree", "warning", 30 * time.Second},
	status.KindFlagsDiffer:       {"RollcallServerFlagsDiffer", "warning", time.Minute},
	status.KindClockSkew:         {"RollcallClockOffset", "warning", 5 * time.Minute},
	status.KindCertExpiring:      {"RollcallCertificateExpiring", "warning", time.Minute},
	status.KindMachineExpiring:   {"RollcallMachineCertificateExpiring", "warning", 5 * time.Minute},
	status.KindRotationHeld:      {"RollcallKeyRotationHeld", "warning", time.Minute},
	status.KindRevocationsLost:   {"RollcallRevocationsLost", "warning", time.Minute},
	status.KindDNSNameTaken:      {"RollcallNameTaken", "warning", 2 * time.Minute},
	status.KindZoneDown:          {"RollcallZoneDown", "critical", time.Minute},
	status.KindMachineDown:       {"RollcallMachineDown", "warning", time.Minute},
	status.KindUnconfirmed:       {"RollcallMachineUnconfirmed", "warning", 2 * time.Minute},
	status.KindDrainMissed:       {"RollcallDrainedMachineRenamed", "warning", time.Minute},
	status.KindAgentLost:         {"RollcallAgentDown", "warning", time.Minute},
	status.KindChecksSkipped:     {"RollcallChecksSkipped", "warning", time.Minute},
	status.KindCrashLoop:         {"RollcallCrashLoop", "warning", time.Minute},
	status.KindEngineLost:        {"RollcallAgentLostEngine", "warning", time.Minute},
	status.KindVersionDown:       {"RollcallVersionDown", "critical", time.Minute},
	status.KindPinned:            {"RollcallPinnedEndpointsDown", "critical", time.Minute},
	status.KindDrained:           {"RollcallDrainLeavesNone", "critical", time.Minute},
	status.KindRampStopped:       {"RollcallRampTakenBack", "warning", time.Minute},
	status.KindPartialLoss:       {"RollcallServiceLostEndpoints", "warning", time.Minute},
	status.KindFailing:           {"RollcallRequestsFail", "critical", time.Minute},

	status.KindRegistrationRejected: {"RollcallRegistrationRejected", "warning", 2 * time.Minute},
	status.KindServiceReplaced:      {"RollcallServiceReplaced", "warning", 2 * time.Minute},
}

// defaultPendingFor returns how long a condition must last before the named alert fires.
func defaultPendingFor(name string) time.Duration {
	for _, a := range alertRules {
		if a.name == name {
			return a.pendingFor
		}
	}
	return time.Minute // The alert comes from a newer release.
}

// conditionsOf converts the problems in a server's status to conditions. Until the server has settled (finished
// discovering the fleet), that is the only condition. Disagreement and clock skew have no subject, so that both servers
// involved report the same condition.
func conditionsOf(s client.Status, server string) (conditions []Condition) {
	for _, p := range s.Problems {
		kind := status.Kind(p.Kind)
		if !s.Settled && kind != status.KindUnsettled {
			continue
		}
		a, hasRule := alertRules[kind]
		if !hasRule {
			continue
		}
		subject := p.Name
		switch kind {
		// These concern the reporting server itself, so each server gets its own alert.
		case status.KindUnsettled, status.KindIsolated, status.KindRestored, status.KindOtherFleet, status.KindDisk,
			status.KindChecksSkipped:
			subject = server
		case status.KindServerDisagrees, status.KindClockSkew:
			subject = ""
		case status.KindFile, status.KindCertExpired, status.KindCertExpiring:
			subject = server + " " + p.Name
		}
		conditions = append(conditions, Condition{
			Alert:    a.name,
			Severity: a.severity,
			Service:  p.Service,
			Subject:  subject,
			Text:     sanitize.Clip(p.Text, maxTextLen),
			Command:  p.Command,
			Cause:    p.Because,
		})
	}
	return conditions
}
