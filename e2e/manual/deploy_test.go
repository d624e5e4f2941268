package manual

import (
	"regexp"
	"strings"
	"testing"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/docs"
)

// deployCommands maps each command on the pages about installation to the test that runs it.
var deployCommands = map[string]string{
	"dpkg -i dist/rollcall_*_amd64.deb":       "TestReleaseIsReproducibleAndCanBeInstalled",
	"systemctl enable --now rollcall-eds":     "TestReleaseIsReproducibleAndCanBeInstalled",
	"rollcall ping":                           "TestReleaseIsReproducibleAndCanBeInstalled",
	"systemctl enable --now rollcall@example": "TestReleaseIsReproducibleAndCanBeInstalled",
	"systemctl enable --now rollcall-agent":   "TestReleaseIsReproducibleAndCanBeInstalled",
	"dpkg --purge rollcall":                   "TestReleaseIsReproducibleAndCanBeInstalled",

	"docker load -i dist/rollcall_*_image_amd64.tar":                         "TestReleaseIsReproducibleAndCanBeInstalled",
	"docker run --read-only -v rollcall:/data --network host rollcall:1.2.3": "TestReleaseIsReproducibleAndCanBeInstalled",

	"dpkg -i dist/rollcall-envoy_*.deb": "TestReleaseEnvoyIsUpdatedByAPackageOfTheSameVersion",

	"make envoy": "TestDownloadedEnvoyCanBeInstalled",
	"install -m 755 ~/.cache/rollcall/envoy-1.40.2/envoy /usr/local/bin/": "TestDownloadedEnvoyCanBeInstalled",

	"useradd --system --user-group rollcall":                                                   "TestReleaseInstallationWithoutPackagesWorksAsDocumented",
	"install -m 755 bin/rollcall bin/rollcall-eds /usr/bin/":                                   "TestReleaseInstallationWithoutPackagesWorksAsDocumented",
	"install -D -m 644 -t /etc/rollcall packaging/config/eds.yaml packaging/config/agent.yaml": "TestReleaseInstallationWithoutPackagesWorksAsDocumented",
	"install -d -m 2770 -g rollcall /etc/rollcall/machine /etc/rollcall/machine/private":       "TestReleaseInstallationWithoutPackagesWorksAsDocumented",
	"install -m 644 -t /etc/systemd/system packaging/systemd/rollcall*":                        "TestReleaseInstallationWithoutPackagesWorksAsDocumented",
	"systemctl daemon-reload": "TestReleaseInstallationWithoutPackagesWorksAsDocumented",

	"systemctl reload rollcall-envoy":                                             "TestReleaseUnitReloadsWithoutLosingRequests",
	"systemctl start rollcall@web":                                                "TestReleaseInstallationWithoutPackagesWorksAsDocumented",
	"rollcall rolling-restart 'rollcall@web*'":                                    "TestReleaseInstallationWithoutPackagesWorksAsDocumented",
	"rollcall rolling-restart 'rollcall@*'":                                       "TestReleaseTenRestartsLoseNoRequest",
	"rollcall eds --config /etc/rollcall/eds.yaml --check":                        "TestReleaseInstallationWithoutPackagesWorksAsDocumented",
	"runuser -u rollcall -- rollcall eds --config /etc/rollcall/eds.yaml --check": "TestReleaseInstallationWithoutPackagesWorksAsDocumented",
	"systemctl restart rollcall-eds":                                              "TestReleaseInstallationWithoutPackagesWorksAsDocumented",
	"rollcall status --all":                                                       "TestReleaseInstallationWithoutPackagesWorksAsDocumented",
	"systemctl reload rollcall-eds":                                               "TestReleaseInstallationWithoutPackagesWorksAsDocumented",
}

// notRun are the commands on the pages about installation that no test runs, and why.
var notRun = map[string]string{
	"rpm -U --nosignature dist/rollcall_*_amd64.rpm": "the tests have no rpm-based distribution, as the page says",
	"rollcall envoy run":                             "the page only mentions the command by name",
	"rollcall envoy bootstrap":                       "the page only mentions the command by name",
	"systemctl edit rollcall@web":                    "it opens an editor",
}

// inline is a command with an argument in the text of a page.
var inline = regexp.MustCompile("`((?:dpkg|rpm|docker|podman|systemctl|runuser|rollcall) [^`\\s]+ [^`\\n]+)`")

func TestDeployCommandsAreCovered(t *testing.T) {
	harness.Parallel(t)
	pages := []string{docs.InstallPage, docs.SystemdPage, docs.InstallationReference}
	lines := docs.Commands(t, pages...)
	for _, page := range pages {
		for _, found := range inline.FindAllStringSubmatch(string(harness.ReadFile(t, page)), -1) {
			if notRun[found[1]] == "" {
				lines = append(lines, found[1])
			}
		}
	}
	docs.AssertCovered(t, strings.Join(pages, " or "), lines, deployCommands)
	docs.AssertCoveredByPrefix(t, docs.MachinesReference, map[string]string{
		"machine=": "TestCurlCallsTheAPIFromAJoinedMachine",
		"api":      "TestCurlCallsTheAPIFromAJoinedMachine",
	})
}
