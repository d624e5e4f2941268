package docs

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
)

// The pages of the manual that tests read.
const (
	AlertsPage           = "docs/alerts.md"
	ApplicationsPage     = "docs/applications.md"
	BackupPage           = "docs/backup.md"
	BalancingPage        = "docs/balancing.md"
	CallsPage            = "docs/calls.md"
	ConsulPage           = "docs/consul.md"
	ContainersPage       = "docs/containers.md"
	DatabasesPage        = "docs/databases.md"
	DNSPage              = "docs/dns.md"
	EnvoyPage            = "docs/envoy.md"
	FailuresPage         = "docs/failures.md"
	GRPCPage             = "docs/grpc.md"
	HTTPRegistrationPage = "docs/http-registration.md"
	HTTPSPage            = "docs/https.md"
	InstallPage          = "docs/install.md"
	LoginPage            = "docs/login.md"
	MachinesPage         = "docs/machines.md"
	MigratingPage        = "docs/migrating.md"
	MonitoringPage       = "docs/monitoring.md"
	NotificationsPage    = "docs/notifications.md"
	OverridesPage        = "docs/overrides.md"
	OwnEnvoyPage         = "docs/own-envoy.md"
	ProductionPage       = "docs/production.md"
	RecipesPage          = "docs/recipes.md"
	ReleasesPage         = "docs/releases.md"
	RoutesPage           = "docs/routes.md"
	ScriptingPage        = "docs/scripting.md"
	SecurityPage         = "docs/security.md"
	TroubleshootingPage  = "docs/troubleshooting.md"
)

// The pages outside the manual.
const (
	Readme        = "README.md"
	CaddyExample  = "examples/caddy/README.md"
	DeployExample = "examples/deploy/README.md"
	HostsExample  = "examples/hosts/README.md"
	NomadExample  = "examples/nomad/README.md"
)

// The sections that tests of several topics read. See Text for the format.
const (
	FirewallSection = ProductionPage + "#Firewall ports"
	OwnKeysSection  = SecurityPage + "#Keys and certificates of your own"
	RegionsSection  = BalancingPage + "#Run in several regions"
)

// Text returns the Markdown of a page. Here and in the rest of this package, "PAGE#Heading" stands for only the section
// with that heading, including its subsections.
func Text(t *testing.T, page string) string {
	t.Helper()
	path, heading, isSection := strings.Cut(page, "#")
	text := string(harness.ReadFile(t, path))
	if !isSection {
		return text
	}
	text, err := sectionIn(text, heading)
	if err != nil {
		t.Fatalf("%s: %v", path, err)
	}
	return text
}

// sectionIn returns the only section of the Markdown text with this heading. It ignores lines with a single #, which
// are the title or comments in code.
func sectionIn(markdown, heading string) (string, error) {
	found := regexp.MustCompile(`(?m)^(##+) `+regexp.QuoteMeta(heading)+`$`).FindAllStringSubmatchIndex(markdown, -1)
	if len(found) != 1 {
		return "", fmt.Errorf("%d sections have the heading %q, want 1", len(found), heading)
	}
	start, body, level := found[0][0], found[0][1], found[0][3]-found[0][2]
	if next := regexp.MustCompile(fmt.Sprintf(`\n#{2,%d} `, level)).FindStringIndex(markdown[body:]); next != nil {
		return markdown[start : body+next[0]+1], nil
	}
	return markdown[start:], nil
}
