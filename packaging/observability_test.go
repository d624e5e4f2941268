package packaging

import (
	"bytes"
	"encoding/json"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"testing"

	"sigs.k8s.io/yaml"

	"github.com/rollcall-fleet/rollcall/internal/testutil/prereq"
)

func promtool(t *testing.T) string {
	t.Helper()
	return prereq.Program(t, "promtool", "prometheus")
}

func read(t *testing.T, path string) []byte {
	t.Helper()
	b, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return b
}

// The reference page is generated from the code, so its tables have exactly the metrics that exist.
func TestRulesAndDashboardNameMetricsThatExist(t *testing.T) {
	name := regexp.MustCompile(`\brollcall_[a-z0-9_]+`)
	var known []string
	for line := range strings.Lines(string(read(t, "../docs/reference/metrics.md"))) {
		if cells := strings.Split(line, " | "); len(cells) == 3 {
			known = append(known, name.FindAllString(cells[0], -1)...)
		}
	}
	for _, path := range []string{"prometheus/rules.yaml", "grafana/rollcall.json"} {
		used := name.FindAllString(string(read(t, path)), -1)
		if len(used) < 10 {
			t.Errorf("%s has %d metrics", path, len(used))
		}
		for _, metric := range used {
			histogram := strings.TrimSuffix(strings.TrimSuffix(metric, "_bucket"), "_count")
			if !slices.Contains(known, metric) && !slices.Contains(known, histogram) {
				t.Errorf("%s has %s, which rollcall does not", path, metric)
			}
		}
	}
}

func TestEachAlertIsProvoked(t *testing.T) {
	var rules struct {
		Groups []struct {
			Rules []struct{ Alert, Expr string }
		}
	}
	if err := yaml.Unmarshal(read(t, "prometheus/rules.yaml"), &rules); err != nil {
		t.Fatal(err)
	}
	provoked := read(t, "prometheus/rules_test.yaml")
	for _, rule := range rules.Groups[0].Rules {
		// These rules differ only in their kind, so the test of RollcallRequestsFail covers them all.
		isPlain := strings.HasPrefix(rule.Expr, "max by (job, service, subject) (rollcall_problems{")
		if !isPlain && !bytes.Contains(provoked, []byte("alertname: "+rule.Alert+"\n        exp_alerts:\n          - exp_labels:")) {
			t.Errorf("no test provokes %s", rule.Alert)
		}
	}
	cmd := exec.Command(promtool(t), "test", "rules", "rules_test.yaml")
	cmd.Dir = "prometheus"
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Errorf("%v (Debian: prometheus)\n%s", err, out)
	}
}

func TestDashboardIsOneOfGrafana(t *testing.T) {
	var d struct {
		SchemaVersion int
		Panels        []struct {
			ID         int
			Title      string
			Datasource struct{ UID string }
			Targets    []struct{ Expr string }
		}
	}
	if err := json.Unmarshal(read(t, "grafana/rollcall.json"), &d); err != nil {
		t.Fatal(err)
	}
	if d.SchemaVersion != 42 || len(d.Panels) == 0 {
		t.Errorf("schema version %d, %d panels", d.SchemaVersion, len(d.Panels))
	}
	var expressions strings.Builder
	expressions.WriteString("groups:\n  - name: dashboard\n    rules:\n")
	for i, p := range d.Panels {
		if p.ID != i+1 || p.Datasource.UID != "${datasource}" || len(p.Targets) == 0 {
			t.Errorf("%q has id %d and source %q", p.Title, p.ID, p.Datasource.UID)
		}
		for _, target := range p.Targets {
			expressions.WriteString("      - record: panel" + string(rune('a'+i)) + "\n        expr: '" + target.Expr + "'\n")
		}
	}
	for _, metric := range []string{"rollcall_requests_total", "rollcall_requests_failed_total"} { // what users of a service notice
		if !strings.Contains(expressions.String(), metric) {
			t.Errorf("no panel shows %s", metric)
		}
	}
	cmd := exec.Command(promtool(t), "check", "rules", "/dev/stdin")
	cmd.Stdin = strings.NewReader(expressions.String())
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Errorf("an expression of the dashboard: %v\n%s", err, out)
	}
}

func TestExampleForPrometheusIsValid(t *testing.T) {
	if out, err := exec.Command(promtool(t), "check", "config", "../examples/prometheus/prometheus.yaml").CombinedOutput(); err != nil {
		t.Errorf("%v\n%s", err, out)
	}
}
