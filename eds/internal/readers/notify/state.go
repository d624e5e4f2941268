package notify

import (
	"crypto/sha256"
	"encoding/hex"
	"time"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/eds/internal/readers/status"
	"github.com/rollcall-fleet/rollcall/internal/util/sanitize"
)

const maxText = 500 // bytes; an Envoy may refuse an update in thousands

// State is something that an operator should look at. Its text changes while it lasts; what else it
// has does not.
type State struct {
	Alert    string `json:"alert"` // its heading in docs/alerts.md
	Severity string `json:"severity"`
	Service  string `json:"service,omitempty"`
	Subject  string `json:"subject,omitempty"` // what else it is about: an endpoint, an Envoy, an EDS server
	Text     string `json:"text"`
	Command  string `json:"command,omitempty"` // what shows more
	Because  string `json:"because,omitempty"` // the problem that causes it, as GET /status has it
}

// fingerprint is the same for one state at all servers, at any time.
func (s State) fingerprint() string {
	sum := sha256.Sum256([]byte(s.Alert + "\x00" + s.Service + "\x00" + s.Subject))
	return hex.EncodeToString(sum[:8])
}

func (s State) size() int {
	return len(s.Alert) + len(s.Severity) + len(s.Service) + len(s.Subject) + len(s.Text) + len(s.Command) + len(s.Because)
}

// alert is how a kind of problem is called, and how long it lasts before it counts.
type alert struct {
	name, severity string
	lasts          time.Duration
}

// alerts has a row for each kind of problem, but for that of notifications themselves. Those that packaging/prometheus/rules.yaml has, too, are
// alike there.
var alerts = map[status.Kind]alert{
	status.Unsettled: {"RollcallServerNotSettled", "critical", time.Minute},
	status.Isolated:  {"RollcallServerIsolated", "critical", time.Minute},
	status.Disk:      {"RollcallDiskFails", "warning", time.Minute},
	status.File:      {"RollcallFileNotFollowed", "warning", time.Minute},
	status.Expired:   {"RollcallCertificateExpired", "critical", time.Minute},
	status.Empty:     {"RollcallServiceHasNoEndpoint", "critical", time.Minute},
	status.Guarded:   {"RollcallGuardActive", "warning", 2 * time.Minute},
	status.Lying:     {"RollcallEndpointFailsRequests", "critical", time.Minute},
	status.Partition: {"RollcallZoneCutOff", "warning", time.Minute},
	status.Split:     {"RollcallShareNotMet", "warning", time.Minute},
	status.Refused:   {"RollcallMembersRefused", "warning", 2 * time.Minute},
	status.Conflict:  {"RollcallRouteConflict", "warning", 2 * time.Minute},
	status.Behind:    {"RollcallEnvoyBehind", "warning", time.Minute},
	status.Refusing:  {"RollcallEnvoyRefuses", "critical", time.Minute},
	status.Denied:    {"RollcallEnvoyDenied", "warning", 2 * time.Minute},
	status.HTTPS:     {"RollcallEnvoyCertificate", "warning", time.Minute},
	status.Silent:    {"RollcallServerSilent", "warning", time.Minute},
	status.Disagrees: {"RollcallServersDisagree", "warning", 30 * time.Second},
	status.Clock:     {"RollcallClockOffset", "warning", 5 * time.Minute},
	status.Expiring:  {"RollcallCertificateExpiring", "warning", time.Minute},
	status.NameTaken: {"RollcallNameTaken", "warning", 2 * time.Minute},
	status.Zone:      {"RollcallZoneDown", "critical", time.Minute},
	status.Machine:   {"RollcallMachineDown", "warning", time.Minute},
	status.Version:   {"RollcallVersionDown", "critical", time.Minute},
	status.Pinned:    {"RollcallPinnedEndpointsDown", "critical", time.Minute},
	status.Drained:   {"RollcallDrainLeavesNone", "critical", time.Minute},
	status.TakenBack: {"RollcallRampTakenBack", "warning", time.Minute},
	status.Part:      {"RollcallServiceLostEndpoints", "warning", time.Minute},
	status.Failing:   {"RollcallRequestsFail", "critical", time.Minute},
}

// lasting is how long a state lasts, by its alert, before a message says so.
func lasting(name string) time.Duration {
	for _, a := range alerts {
		if a.name == name {
			return a.lasts
		}
	}
	return time.Minute // of a later version
}

// statesOf returns the problems that a server at an address has found. Before it knows the fleet, it
// can say that alone. Two servers that disagree, or whose clocks differ, have one state in common.
func statesOf(s client.Status, server string) (states []State) {
	for _, p := range s.Problems {
		kind := status.Kind(p.Kind)
		if !s.Settled && kind != status.Unsettled {
			continue
		}
		a, told := alerts[kind]
		if !told {
			continue
		}
		subject := p.Name
		switch kind {
		case status.Unsettled, status.Isolated, status.Disk:
			subject = server
		case status.Disagrees, status.Clock:
			subject = ""
		case status.File, status.Expired, status.Expiring:
			subject = server + " " + p.Name
		}
		states = append(states, State{Alert: a.name, Severity: a.severity, Service: p.Service, Subject: subject, Text: sanitize.Clip(p.Text, maxText), Command: p.Command, Because: p.Because})
	}
	return states
}
