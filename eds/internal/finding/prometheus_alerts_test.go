package finding_test

import (
	"fmt"
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/finding"
)

// prometheusAlerts are the alerts that are not a problem in the status, and that only Prometheus raises. Their rows have
// no Kind.
var prometheusAlerts = []struct {
	row  finding.Row
	rule rule
}{
	{
		row: finding.Row{
			Alert: finding.Alert{Name: "RollcallNoServer", Severity: finding.Critical, PendingFor: time.Minute},
			Meaning: "Prometheus cannot scrape any EDS server. While this alert fires, do not trust other alerts that " +
				"resolve, because missing metrics resolve them too. If the EDS servers are really down, Envoys keep their " +
				"last list of endpoints, and do not learn of new or dead endpoints.\n\n" +
				"If one Prometheus monitors several fleets, copy this rule for each fleet and add its label, as in " +
				"`absent(rollcall_build_info{job=\"…\"})`.",
			Remedies: []string{
				"Check the service and its log on each EDS server:",
			},
			Commands: []string{"systemctl status rollcall-eds", "journalctl -u rollcall-eds -p warning"},
		},
		rule: rule{
			expr:    []string{`absent(rollcall_build_info)`},
			summary: "No EDS server answers Prometheus",
		},
	},
	{
		row: finding.Row{
			Alert:   finding.Alert{Name: "RollcallOverrideWithoutEnd", Severity: "info"},
			Meaning: "An override is more than a week old and has no expiry, so someone may have forgotten it.",
			Remedies: []string{
				"If it is meant to be permanent, keep it [in a file](docs/overrides.md). Otherwise, find it in the list, " +
					"and revoke it or set it again with `--for`:",
			},
			Commands: []string{"rollcall overrides"},
		},
		rule: rule{
			expr:    []string{`rollcall_overrides_without_end_seconds > 7 * 86400`},
			summary: "An override without an end has been in force at {{ $labels.instance }} for a week",
		},
	},
	{
		row: finding.Row{
			Alert: finding.Alert{Name: "RollcallOverrideOvertaken", Severity: finding.Warning},
			Meaning: "Two operators changed the same thing on EDS servers that could not reach each other. The newer " +
				"change won, so the older change has no effect.",
			Remedies: []string{
				"Look for `overtaken` in the audit log, and check that the result is what you want:",
			},
			Commands: []string{"rollcall audit --since 24h"},
		},
		rule: rule{
			expr:    increased("rollcall_overrides_overtaken_total", "1h"),
			summary: "An override made at another EDS server had no effect at {{ $labels.instance }}, which has a later one",
		},
	},
	{
		row: finding.Row{
			Alert:   finding.Alert{Name: "RollcallFewDescriptors", Severity: finding.Warning, PendingFor: 5 * time.Minute},
			Meaning: "An EDS server uses more than 80% of its file descriptors, and may soon refuse connections.",
			Remedies: []string{
				"Check its limit, and [raise it](docs/install.md#file-descriptors):",
			},
			Commands: []string{"systemctl show -p LimitNOFILE rollcall-eds"},
		},
		rule: rule{
			expr:    []string{`process_open_fds / process_max_fds > 0.8 and on (job, instance) rollcall_build_info`},
			summary: "{{ $labels.instance }} has opened 80 % of its file descriptors",
		},
	},
	{
		row: finding.Row{
			Alert:   finding.Alert{Name: "RollcallPanic", Severity: finding.Critical},
			Meaning: "A bug in rollcall caused a panic. The EDS server aborted one request and kept running.",
			Remedies: []string{
				"Please report the bug with the stack trace from the log:",
			},
			Commands: []string{"journalctl -u rollcall-eds -p err"},
		},
		rule: rule{
			expr:    increased("rollcall_panics_total", "10m"),
			summary: "A panic in {{ $labels.where }} at {{ $labels.instance }}",
		},
	},
}

// increased returns the expression for a counter that has grown within a period. Its second line covers what happened
// before the first scrape.
func increased(counter, period string) []string {
	return []string{
		fmt.Sprintf("increase(%s[%s]) > 0", counter, period),
		fmt.Sprintf("or %s > 0 unless %s offset %s", counter, counter, period),
	}
}
