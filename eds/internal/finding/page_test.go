package finding_test

import (
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/finding"
	"github.com/rollcall-fleet/rollcall/internal/testutil/golden"
)

const pageIntro = `# Alerts

<!-- Generated. Do not edit: run go test ./eds/internal/finding -update -->

This page says what each alert means and what to do. **For every alert, first run ` + "`rollcall status`" + `,** which says what
is affected and where to look next. The status leaves out the remedies that can do harm, and this page says when those are safe.
In the commands below, replace ` + "`web` with your service and `10.0.0.7:9000`" + ` with its endpoint.

The EDS servers send the alerts as [notifications](notifications.md), and Prometheus raises them with the rules in
[rules.yaml](../packaging/prometheus/rules.yaml). Both alert on each problem in the status, so dismissing a problem also resolves
its alert. Each section begins with the severity, and how long the problem must last before the alert fires.

To try the Prometheus rules, start ` + "`rollcall eds`" + `, and run this in a checkout:

` + "```sh" + `
prometheus --config.file=examples/prometheus/prometheus.yaml --storage.tsdb.path="$(mktemp -d)"
` + "```" + `

For your own Prometheus, copy ` + "`scrape_configs`" + ` from [that example](../examples/prometheus/prometheus.yaml), and add
` + "`rules.yaml` to `rule_files`. The rules read the gauge [`rollcall_problems`]" + `(reference/metrics.md). Most alerts have the
labels ` + "`job`, `service` and `subject`" + `, where the subject is a machine, an endpoint or whatever else the problem is about.
`

func TestAlertsPageIsGeneratedFromTheCatalogue(t *testing.T) {
	var page strings.Builder
	page.WriteString(pageIntro)
	for row := range finding.All() {
		if row.Alert.Name != "" {
			page.WriteString(formatSection(t, row))
		}
	}
	for _, a := range prometheusAlerts {
		page.WriteString(formatSection(t, a.row))
	}
	golden.Check(t, "../../../docs/alerts.md", page.String())
}

func formatSection(t *testing.T, row finding.Row) string {
	t.Helper()
	if row.Meaning == "" || len(row.Remedies) == 0 {
		t.Fatalf("%s needs a meaning and a remedy", row.Alert.Name)
	}
	var b strings.Builder
	severity := strings.ToUpper(row.Alert.Severity[:1]) + row.Alert.Severity[1:]
	fmt.Fprintf(&b, "\n## %s\n\n*%s, %s.", row.Alert.Name, severity, describeDelay(row.Alert.PendingFor))
	if row.Kind == "" {
		b.WriteString(" Prometheus only.")
	}
	b.WriteString("*\n")
	for paragraph := range strings.SplitSeq(row.Meaning, "\n\n") {
		b.WriteString("\n" + formatParagraph(paragraph, ""))
	}
	b.WriteString("\n")
	if len(row.Remedies) == 1 {
		b.WriteString(formatParagraph(row.Remedies[0], ""))
	} else {
		for _, remedy := range row.Remedies {
			b.WriteString(formatParagraph("- "+remedy, "  "))
		}
	}
	if len(row.Commands) > 0 {
		fmt.Fprintf(&b, "\n```sh\n%s\n```\n", strings.Join(row.Commands, "\n"))
	}
	return b.String()
}

func describeDelay(d time.Duration) string {
	switch {
	case d == 0:
		return "fires immediately"
	case d == time.Minute:
		return "after 1 minute"
	case d%time.Minute == 0:
		return fmt.Sprintf("after %d minutes", d/time.Minute)
	default:
		return fmt.Sprintf("after %d seconds", d/time.Second)
	}
}

// unbreakable matches a word. A code span counts as one word, so that a command stays on one line.
var unbreakable = regexp.MustCompile("(`[^`]*`|\\S)+")

// formatParagraph makes the links of a paragraph relative to the page, and wraps it for those who read the page in a
// terminal. Each line after the first begins with indent.
func formatParagraph(text, indent string) string {
	const width = 130
	words := unbreakable.FindAllString(strings.ReplaceAll(text, "](docs/", "]("), -1)
	lines := []string{words[0]}
	for _, word := range words[1:] {
		if last := len(lines) - 1; len(lines[last])+1+len(word) <= width {
			lines[last] += " " + word
		} else {
			lines = append(lines, indent+word)
		}
	}
	return strings.Join(lines, "\n") + "\n"
}
