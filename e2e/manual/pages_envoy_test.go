package manual

import (
	"encoding/json"
	"regexp"
	"testing"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/docs"
	"github.com/rollcall-fleet/rollcall/e2e/harness/lan"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
	"github.com/rollcall-fleet/rollcall/internal/testutil/prereq"
)

const goAccessSection = docs.MonitoringPage + "#GoAccess and fail2ban"

// startLoggingEnvoy starts a fleet on exampleHost, whose Envoy has these settings and logs requests as JSON.
func startLoggingEnvoy(t *testing.T, settings string) (*lan.Machines, *localfleet.Process) {
	t.Helper()
	prereq.Program(t, "curl", "curl")
	m := lan.New(t, exampleHost)
	m.StartOn(exampleHost, "rollcall eds")
	m.StartOn(exampleHost, "rollcall upstream -p 8081 --route shop.example.org")
	m.WriteFile("envoy.yaml", "access-log-format: json\n"+settings+"\n")
	envoy := m.StartOn(exampleHost, "rollcall envoy run --dynamic --config envoy.yaml")
	m.AwaitOutput(exampleHost, "curl -s -o /dev/null -w '%{http_code}' -H 'host: shop.example.org' 127.0.0.1:10000", "200")
	return m, envoy
}

func TestEnvoyPageGetsTheVisitorsAddressOnlyFromTheCDN(t *testing.T) {
	harness.Parallel(t)
	const cdn, other, visitor = "198.51.100.7", "192.0.2.7", "203.0.113.9"
	m, envoy := startLoggingEnvoy(t, docs.CodeBlockWith(t, docs.EnvoyPage, "yaml", "trusted-proxies"))
	for source, want := range map[string]string{cdn: visitor, other: other} {
		path := "/from-" + source
		m.Script(exampleHost, "ip address add "+source+"/32 dev lo\n"+
			"curl -sS --interface "+source+" -H 'host: shop.example.org' -H 'x-forwarded-for: "+visitor+"' 127.0.0.1:10000"+path)
		harness.AwaitLog(t, envoy, path)
		line := regexp.MustCompile(`\{.*` + path + `.*`).FindString(envoy.Log())
		var entry map[string]any
		if err := json.Unmarshal([]byte(line), &entry); err != nil || entry["client.address"] != want {
			t.Errorf("a request from %s is logged as %s, want the address %s: %v", source, line, want, err)
		}
	}
}

// The test stands in for the journal with Envoy's output, which also has lines that are not JSON.
func TestReleaseGoAccessReadsTheAccessLog(t *testing.T) {
	harness.Parallel(t)
	prereq.Program(t, "jq", "jq")
	prereq.Program(t, "goaccess", "goaccess")
	m, envoy := startLoggingEnvoy(t, "")
	m.Script(exampleHost, `curl -sS -H 'host: shop.example.org' -A rollcall-site-check 127.0.0.1:10000/site-check-path
curl -sS -H 'host: shop.example.org' 127.0.0.1:10000/visited-path`)
	harness.AwaitLog(t, envoy, "/site-check-path")
	harness.AwaitLog(t, envoy, "/visited-path")

	m.Script(exampleHost, "journalctl() { cat "+envoy.LogFile+"; }\n"+docs.CodeBlockWith(t, goAccessSection, "sh", "goaccess"))
	if paths := m.Script(exampleHost, "grep -Eo 'visited-path|site-check-path' report.html | sort -u"); paths != "visited-path" {
		t.Errorf("the report has the paths %q, want only that of the visitor", paths)
	}
}
