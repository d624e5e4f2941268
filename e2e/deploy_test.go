package e2e

import (
	"os"
	"regexp"
	"strings"
	"testing"
)

const (
	deployPage            = "docs/deploy.md"
	systemdPage           = "docs/systemd.md"
	installationReference = "docs/reference/installation.md"
	machinesReference     = "docs/reference/machines.md"
	ownKeysReference      = "docs/reference/own-keys.md"
)

// deployCommands maps each command on the pages about installation to the test that runs it.
var deployCommands = map[string]string{
	"dpkg -i dist/rollcall_*_amd64.deb":       "TestLongReleaseIsReproducibleAndCanBeInstalled",
	"systemctl enable --now rollcall-eds":     "TestLongReleaseIsReproducibleAndCanBeInstalled",
	"rollcall ping":                           "TestLongReleaseIsReproducibleAndCanBeInstalled",
	"systemctl enable --now rollcall@example": "TestLongReleaseIsReproducibleAndCanBeInstalled",
	"systemctl enable --now rollcall-agent":   "TestLongReleaseIsReproducibleAndCanBeInstalled",
	"dpkg --purge rollcall":                   "TestLongReleaseIsReproducibleAndCanBeInstalled",

	"docker load -i dist/rollcall_*_image_amd64.tar":                         "TestLongReleaseIsReproducibleAndCanBeInstalled",
	"docker run --read-only -v rollcall:/data --network host rollcall:1.2.3": "TestLongReleaseIsReproducibleAndCanBeInstalled",

	"make envoy": "TestDownloadedEnvoyCanBeInstalled",
	"install -m 755 ~/.cache/rollcall/envoy-1.40.0/envoy /usr/local/bin/": "TestDownloadedEnvoyCanBeInstalled",

	"useradd --system --user-group rollcall":                                                   "TestLongInstalledByHand",
	"install -m 755 bin/rollcall bin/rollcall-eds /usr/bin/":                                   "TestLongInstalledByHand",
	"install -D -m 644 -t /etc/rollcall packaging/config/eds.yaml packaging/config/agent.yaml": "TestLongInstalledByHand",
	"install -d -m 2770 -g rollcall /etc/rollcall/machine /etc/rollcall/machine/private":       "TestLongInstalledByHand",
	"install -m 644 -t /etc/systemd/system packaging/systemd/rollcall*":                        "TestLongInstalledByHand",
	"systemctl daemon-reload": "TestLongInstalledByHand",

	"systemctl start rollcall@web":                                                "TestLongInstalledByHand",
	"rollcall rolling-restart 'rollcall@web*'":                                    "TestLongInstalledByHand",
	"rollcall eds --config /etc/rollcall/eds.yaml --check":                        "TestLongInstalledByHand",
	"runuser -u rollcall -- rollcall eds --config /etc/rollcall/eds.yaml --check": "TestLongInstalledByHand",
	"systemctl restart rollcall-eds":                                              "TestLongInstalledByHand",
	"systemctl reload rollcall-eds":                                               "TestLongInstalledByHand",
}

// notRun are the commands on the pages about installation that no test runs, and why.
var notRun = map[string]string{
	"rpm -i dist/rollcall_*_amd64.rpm": "the tests have no rpm-based distribution, as the page says",
	"rollcall envoy run":               "the page only mentions the command by name",
	"rollcall envoy bootstrap":         "the page only mentions the command by name",
	"systemctl edit rollcall@web":      "it opens an editor",
}

// inline is a command with an argument in the text of a page.
var inline = regexp.MustCompile("`((?:dpkg|rpm|docker|podman|systemctl|runuser|rollcall) [^`\\s]+ [^`\\n]+)`")

func TestDeployCommandsAreCovered(t *testing.T) {
	t.Parallel()
	pages := []string{deployPage, systemdPage, installationReference}
	lines := commandsOf(t, pages...)
	for _, page := range pages {
		for _, found := range inline.FindAllStringSubmatch(string(mustFunc(os.ReadFile("../"+page))(t)), -1) {
			if notRun[found[1]] == "" {
				lines = append(lines, found[1])
			}
		}
	}
	assertCommandsCovered(t, strings.Join(pages, " or "), lines, deployCommands)
	coveredByPrefix(t, machinesReference, map[string]string{
		"machine=": "TestCurlCallsTheAPIFromAJoinedMachine",
		"api":      "TestCurlCallsTheAPIFromAJoinedMachine",
	})
}
