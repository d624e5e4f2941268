package finding_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/rollcall-fleet/rollcall/eds/internal/finding"
	"github.com/rollcall-fleet/rollcall/internal/testutil/golden"
)

// This file generates the Prometheus rules. Most alerts have the labels of rollcall_problems. Those in fleetRules and
// instanceRules were released with other labels, which they keep because users' silences match on them.

// rule is the part of a Prometheus rule that is not in the catalogue.
type rule struct {
	expr    []string // Its lines.
	summary string
}

// withoutVerdict restricts a series to the EDS servers that do not export the verdict.
const withoutVerdict = ` unless on (job, instance) rollcall_problems{kind="none"}`

// fleetRules are the alerts whose labels can be derived from those of rollcall_problems.
var fleetRules = map[finding.Kind]rule{
	finding.KindEmpty: {[]string{
		`max by (service) (rollcall_problems{kind="empty"})`,
		`or sum by (service) (rollcall_endpoints{served="true"}` + withoutVerdict + `) == 0`,
		`and sum by (service) (rollcall_xds_clients_asking) > 0`,
	}, "No endpoint of {{ $labels.service }} is served"},
	finding.KindSiteCert: {[]string{
		`max by (host) (label_replace(rollcall_problems{kind="site_certificate"}, "host", "$1", "subject", "(.*)"))`,
		`or max by (host) (rollcall_site_certificate_remaining_ratio` + withoutVerdict + `) < 0.2`,
	}, "The certificate of {{ $labels.host }} is missing or has not been renewed"},
	finding.KindMachineExpiring: {[]string{
		`max by (job) (rollcall_problems{kind="machine_expiring"})`,
		`or max by (job) (rollcall_machine_certificates_expiring` + withoutVerdict + `) > 0`,
	}, "A machine that is in use is not renewing its certificate"},
}

// instanceRules are the alerts that are labelled with the EDS server that sees the problem.
var instanceRules = map[finding.Kind]struct {
	condition    string // Selects the series that supply the labels.
	sumBy        string // The labels to keep. Empty keeps all, including those that users add to their targets.
	matchService bool   // Whether the series and the problem both have a service.
	summary      string
}{
	finding.KindGuarded: {
		condition:    `rollcall_guard_held > 0`,
		sumBy:        "instance, service",
		matchService: true,
		summary:      "Silent endpoints of {{ $labels.service }} are kept in service",
	},
	finding.KindServerDisagrees: {
		condition: `rollcall_eds_servers{state="disagrees"} > 0`,
		summary:   "The Envoys of {{ $labels.instance }} receive other endpoints than those of other EDS servers",
	},
	finding.KindServerUnreachable: {
		condition: `rollcall_eds_servers{state="silent"} > 0`,
		summary:   "{{ $labels.instance }} does not hear another EDS server",
	},
	finding.KindUnsettled: {
		condition: `rollcall_settled == 0`,
		summary:   "{{ $labels.instance }} answers no Envoy yet",
	},
	finding.KindIsolated: {
		condition: `rollcall_isolated == 1`,
		summary:   "{{ $labels.instance }} hears no endpoint at all",
	},
	finding.KindClientBehind: {
		condition: `rollcall_xds_clients_behind > 0`,
		sumBy:     "instance, service",
		summary:   "Envoys have not acknowledged the endpoints of {{ $labels.service }}",
	},
	finding.KindClientNACK: {
		condition: `rollcall_xds_clients_nacking > 0`,
		summary:   "Envoys refuse what {{ $labels.instance }} sends",
	},
	finding.KindRefused: {
		condition: `rollcall_members_refused > 0`,
		sumBy:     "instance, cause",
		summary:   "Members may have no endpoint: {{ $labels.cause }}",
	},
	finding.KindClockSkew: {
		condition: `rollcall_clock_offset_seconds > 0.5`,
		summary:   "The clock of {{ $labels.instance }} differs from that of another EDS server",
	},
}

// ruleFor returns the rule of a kind. For those in instanceRules, the verdict decides whether the alert fires:
//
//	The verdict        The condition     The alert
//	has the problem    holds             has the labels of the condition
//	is not exported    holds             has the labels of the condition
//	has the problem    holds nowhere     has the labels of the problem
//	lacks the problem                    does not fire
func ruleFor(kind finding.Kind) rule {
	if r, ok := fleetRules[kind]; ok {
		return r
	}
	problems := fmt.Sprintf("rollcall_problems{kind=%q}", kind)
	merged := "max by (job, service, subject) (" + problems + ")"
	summary := "rollcall status reports a problem" +
		"{{ with $labels.service }} of {{ . }}{{ end }}{{ with $labels.subject }} with {{ . }}{{ end }}"
	r, ok := instanceRules[kind]
	if !ok {
		return rule{[]string{merged}, summary}
	}
	match := "job"
	if r.matchService {
		match += ", service"
	}
	expr := []string{
		fmt.Sprintf("%s and on (%s, instance) %s", r.condition, match, problems),
		"or " + r.condition + withoutVerdict,
	}
	if r.sumBy != "" {
		expr = []string{"sum by (" + r.sumBy + ") (", "  " + expr[0], "  " + expr[1], ")"}
	}
	expr = append(expr, fmt.Sprintf("or %s unless on (%s) %s", merged, match, r.condition))
	return rule{expr, "{{ if $labels.instance }}" + r.summary + "{{ else }}" + summary + "{{ end }}"}
}

const ruleFormat = `      - alert: %s
        expr: |-
          %s
        for: %s
        labels: {severity: %s}
        annotations:
          summary: '%s'
          runbook: docs/alerts.md#%s
`

const rulesHeader = `# Prometheus alert rules for a rollcall fleet. docs/alerts.md says what each alert means and what to do.
# Generated. Do not edit in the repository: run go test ./eds/internal/finding -update
groups:
  - name: rollcall
    interval: 10s
    rules:
`

const statusRulesComment = `
      # Each rule below is one kind of problem in rollcall status. The longer ones take their labels from an older
      # metric, and rely on that metric for EDS servers that do not export rollcall_problems.
`

func TestPrometheusRulesAreGeneratedFromTheCatalogue(t *testing.T) {
	var rules strings.Builder
	rules.WriteString(rulesHeader)
	for _, a := range prometheusAlerts {
		rules.WriteString(formatRule(a.row.Alert, a.rule))
	}
	rules.WriteString(statusRulesComment)
	for row := range finding.All() {
		if row.Alert.Name != "" {
			rules.WriteString(formatRule(row.Alert, ruleFor(row.Kind)))
		}
	}
	golden.Check(t, "../../../packaging/prometheus/rules.yaml", rules.String())
}

func formatRule(alert finding.Alert, r rule) string {
	pendingFor := strings.Replace(alert.PendingFor.String(), "m0s", "m", 1)
	return fmt.Sprintf(ruleFormat, alert.Name, strings.Join(r.expr, "\n          "), pendingFor,
		alert.Severity, r.summary, strings.ToLower(alert.Name))
}
