package e2e

import (
	"maps"
	"os"
	"regexp"
	"testing"
)

const deployPage = "docs/deploy.md"

// deployCommands maps each command in docs/deploy.md to the test that runs it.
var deployCommands = map[string]string{
	"dpkg -i dist/rollcall_*_amd64.deb":       "TestLongReleaseIsReproducibleAndCanBeInstalled",
	"systemctl enable --now rollcall-eds":     "TestLongReleaseIsReproducibleAndCanBeInstalled",
	"rollcall ping":                           "TestLongReleaseIsReproducibleAndCanBeInstalled",
	"systemctl enable --now rollcall@example": "TestLongReleaseIsReproducibleAndCanBeInstalled",
	"systemctl enable --now rollcall-agent":   "TestLongReleaseIsReproducibleAndCanBeInstalled",
	"dpkg --purge rollcall":                   "TestLongReleaseIsReproducibleAndCanBeInstalled",

	"docker load -i dist/rollcall_*_image_amd64.tar":                         "TestLongReleaseIsReproducibleAndCanBeInstalled",
	"docker run --read-only -v rollcall:/data --network host rollcall:1.2.3": "TestLongReleaseIsReproducibleAndCanBeInstalled",

	"(umask 077; rollcall keygen gossip > gossip.key)":         "TestMachinesWithKeysOfTheirOwn",
	"rollcall certs init --dir certs --host 10.0.0.5,10.0.0.6": "TestMachinesWithKeysOfTheirOwn",
	"rollcall eds --gossip 10.0.0.5:7946 --gossip-key-file gossip.key --xds 10.0.0.5:18000 --xds-cert certs/eds.pem --xds-key certs/eds-key.pem --xds-client-ca certs/ca.pem":                 "TestMachinesWithKeysOfTheirOwn",
	"rollcall eds --gossip 10.0.0.6:7946 --join 10.0.0.5 --gossip-key-file gossip.key --xds 10.0.0.6:18000 --xds-cert certs/eds.pem --xds-key certs/eds-key.pem --xds-client-ca certs/ca.pem": "TestMachinesWithKeysOfTheirOwn",
	"rollcall upstream -p 8081 --address 10.0.0.7 --join 10.0.0.5,10.0.0.6 --gossip-key-file gossip.key":                                                                                      "TestMachinesWithKeysOfTheirOwn",
	"rollcall envoy run --eds 10.0.0.5:18000,10.0.0.6:18000 --tls-ca certs/ca.pem --tls-cert certs/envoy.pem --tls-key certs/envoy-key.pem":                                                   "TestMachinesWithKeysOfTheirOwn",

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

// notRun are the commands in docs/deploy.md that no test runs, and why.
var notRun = map[string]string{
	"rpm -i dist/rollcall_*_amd64.rpm":  "the tests have no rpm-based distribution, as the page says",
	"rollcall envoy run":                "the page only mentions the command by name",
	"systemctl edit rollcall@web":       "it opens an editor",
	"systemctl restart 'rollcall@web*'": "the page warns against it",
}

// inline is a command with an argument in the text of a page.
var inline = regexp.MustCompile("`((?:dpkg|rpm|docker|podman|systemctl|runuser|rollcall) [^`\\s]+ [^`\\n]+)`")

func TestDeployCommandsAreCovered(t *testing.T) {
	t.Parallel()
	lines := commandsOf(t, deployPage)
	by := maps.Clone(deployCommands)
	for _, prefix := range []string{"machine=", "api"} {
		for _, line := range commandsStarting(t, deployPage, prefix) {
			by[line] = "TestCurlCallsTheAPIFromAJoinedMachine"
		}
	}
	for _, found := range inline.FindAllStringSubmatch(string(mustFunc(os.ReadFile("../"+deployPage))(t)), -1) {
		if notRun[found[1]] == "" {
			lines = append(lines, found[1])
		}
	}
	assertCommandsCovered(t, deployPage, lines, by)
}
