package manual

import (
	"regexp"
	"testing"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/docs"
)

// applicationsCommands maps each command on the page about applications to the test that runs it.
var applicationsCommands = map[string]string{
	"rollcall run --service shop --port 9000 --health /healthz -- " +
		"gunicorn --workers 2 --bind 127.0.0.1:9000 app:app": "TestReleaseClientsInWebFrameworksStopWithoutAFailedRequest",
	"rollcall run --service shop --port 9000 --health /healthz -- " +
		"uvicorn --workers 2 --port 9000 app:app": "TestReleaseClientsInWebFrameworksStopWithoutAFailedRequest",

	"rollcall run --service myservice --port 9000 --health / -- " +
		"python3 -m http.server --bind 127.0.0.1 9000": "TestApplicationsPageRunsItsPrograms",

	"go mod init example.org/hello":                                       "TestApplicationsPageRunsItsPrograms",
	"go mod edit -replace github.com/rollcall-fleet/rollcall=../rollcall": "TestApplicationsPageRunsItsPrograms",
	"go mod tidy": "TestApplicationsPageRunsItsPrograms",
	"go run .":    "TestApplicationsPageRunsItsPrograms",

	"systemctl enable --now hello": "TestLongFleetWithOwnEnvoyAndGoApplication",
	"rollcall hosts myservice":     "TestLongFleetWithOwnEnvoyAndGoApplication",

	"rollcall register --service cache --address 10.0.0.9:6379 --health tcp": "TestProgramOfAnotherMachineIsRegistered",
	"rollcall eds --allow-address 10.0.0.9":                                  "TestProgramOfAnotherMachineIsRegistered",

	"systemctl enable --now rollcall@web":      "TestReleaseInstallationWithoutPackagesWorksAsDocumented",
	"rollcall rolling-restart 'rollcall@web*'": "TestReleaseInstallationWithoutPackagesWorksAsDocumented",
	"rollcall register --config admin.yaml &":  "TestAProgramUnderRunRegistersAnotherService",
}

// installCommands maps each command on the page about installation to the test that runs it.
var installCommands = map[string]string{
	"apt install ./rollcall_*_amd64.deb ./rollcall-envoy_*_amd64.deb": "TestLongFromAnEmptyMachineToProduction",

	"rollcall leave":                                   "TestReleaseRetiredMachineKeepsNoUnitOrKey",
	"dpkg --purge rollcall rollcall-envoy":             "TestReleaseRetiredMachineKeepsNoUnitOrKey",
	"rm -rf ~/.local/state/rollcall ~/.cache/rollcall": "TestInstallPageRemovesEverything",
	"rm -f ~/go/bin/rollcall ~/go/bin/rollcall-eds":    "TestInstallPageRemovesEverything",

	"systemctl restart rollcall-agent": "TestReleaseOverridesSurviveAnUpgradeAndANewHostName",

	"dpkg -i dist/rollcall_*_amd64.deb":       "TestReleaseIsReproducibleAndCanBeInstalled",
	"systemctl enable --now rollcall-eds":     "TestReleaseIsReproducibleAndCanBeInstalled",
	"rollcall ping":                           "TestReleaseIsReproducibleAndCanBeInstalled",
	"systemctl enable --now rollcall@example": "TestReleaseIsReproducibleAndCanBeInstalled",
	"systemctl enable --now rollcall-agent":   "TestReleaseIsReproducibleAndCanBeInstalled",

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
	"rollcall rolling-restart 'rollcall@*'":                                       "TestReleaseTenRestartsLoseNoRequest",
	"rollcall eds --config /etc/rollcall/eds.yaml --check":                        "TestReleaseInstallationWithoutPackagesWorksAsDocumented",
	"runuser -u rollcall -- rollcall eds --config /etc/rollcall/eds.yaml --check": "TestReleaseInstallationWithoutPackagesWorksAsDocumented",
	"systemctl restart rollcall-eds":                                              "TestReleaseInstallationWithoutPackagesWorksAsDocumented",
	"rollcall status --all":                                                       "TestReleaseInstallationWithoutPackagesWorksAsDocumented",
	"systemctl reload rollcall-eds":                                               "TestReleaseInstallationWithoutPackagesWorksAsDocumented",
}

// notRun are the commands in the text of these pages that no test runs, and why.
var notRun = map[string]string{
	"rpm -U --nosignature dist/rollcall_*_amd64.rpm": "the tests have no rpm-based distribution, as the page says",
	"rollcall envoy bootstrap":                       "the page only mentions the command by name",
	"systemctl edit rollcall@web":                    "it opens an editor",
}

// inline is a command with an argument in the text of a page.
var inline = regexp.MustCompile("`((?:dpkg|rpm|docker|podman|systemctl|runuser|rollcall) [^`\\s]+ [^`\\n]+)`")

func TestDeployCommandsAreCovered(t *testing.T) {
	harness.Parallel(t)
	for page, by := range map[string]map[string]string{docs.ApplicationsPage: applicationsCommands, docs.InstallPage: installCommands} {
		lines := docs.Commands(t, page)
		for _, found := range inline.FindAllStringSubmatch(docs.Text(t, page), -1) {
			if notRun[found[1]] == "" {
				lines = append(lines, found[1])
			}
		}
		docs.AssertCovered(t, page, lines, by)
	}
}
