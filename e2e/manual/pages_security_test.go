package manual

import (
	"context"
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/docs"
	"github.com/rollcall-fleet/rollcall/e2e/harness/lan"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

// keySections are the sections that TestSecurityPageRotatesAKeyAndLocksAService runs. The rotation comes before the section
// that starts an EDS server without a gossip key.
var keySections = []string{
	docs.SecurityPage + "#Check a configuration",
	docs.SecurityPage + "#Rotate the gossip key",
	docs.SecurityPage + "#Reserve a service",
	docs.SecurityPage + "#Create a token for the API",
}

// securityCommands maps the commands of the page's other sections to the tests that run them.
var securityCommands = map[string]string{
	"(umask 077; rollcall keygen gossip > gossip.key)":         "TestFleetWithUserManagedKeysWorksAsDocumented",
	"rollcall certs init --dir certs --host 10.0.0.5,10.0.0.6": "TestFleetWithUserManagedKeysWorksAsDocumented",
	"rollcall eds --gossip 10.0.0.5:7946 --gossip-key-file gossip.key --xds 10.0.0.5:18000 --xds-cert certs/eds.pem --xds-key certs/eds-key.pem --xds-client-ca certs/ca.pem":                 "TestFleetWithUserManagedKeysWorksAsDocumented",
	"rollcall eds --gossip 10.0.0.6:7946 --join 10.0.0.5 --gossip-key-file gossip.key --xds 10.0.0.6:18000 --xds-cert certs/eds.pem --xds-key certs/eds-key.pem --xds-client-ca certs/ca.pem": "TestFleetWithUserManagedKeysWorksAsDocumented",
	"rollcall upstream -p 8081 --address 10.0.0.7 --join 10.0.0.5,10.0.0.6 --gossip-key-file gossip.key":                                                                                      "TestFleetWithUserManagedKeysWorksAsDocumented",
	"rollcall envoy run --eds 10.0.0.5:18000,10.0.0.6:18000 --tls-ca certs/ca.pem --tls-cert certs/envoy.pem --tls-key certs/envoy-key.pem":                                                   "TestFleetWithUserManagedKeysWorksAsDocumented",

	"rollcall agent --join 10.0.0.5 --gossip-key-file gossip.key": "TestContainersRegisterByTheirLabels",

	"rollcall keygen token --role operator --name alice > alice.token 2>> tokens":                       "TestTokensOpenTheConsoleAndServeAPipeline",
	"rollcall eds --http 10.0.0.5:8080 --http-cert eds.pem --http-key eds-key.pem --http-tokens tokens": "TestTokensOpenTheConsoleAndServeAPipeline",

	"(umask 077; wg genkey > /etc/wireguard/private.key)": "TestFleetRunsOverWireGuard",
	"wg pubkey < /etc/wireguard/private.key":              "TestFleetRunsOverWireGuard",
	"wg-quick up wg0":                                     "TestFleetRunsOverWireGuard",
	"rollcall eds --ip 10.99.0.5":                         "TestFleetRunsOverWireGuard",
	"rollcall join 10.99.0.5 TOKEN":                       "TestFleetRunsOverWireGuard",
	"rollcall upstream -p 8081":                           "TestFleetRunsOverWireGuard",
}

func TestSecurityPageCommandsAreCovered(t *testing.T) {
	harness.Parallel(t)
	lines := append(docs.Commands(t, docs.SecurityPage), typedOf(t, docs.SecurityPage)...)
	docs.AssertCovered(t, docs.SecurityPage, lines,
		withSections(t, securityCommands, "TestSecurityPageRotatesAKeyAndLocksAService", keySections...))
}

// The test runs the commands of keySections in order, alongside an EDS server that has a gossip key.
func TestSecurityPageRotatesAKeyAndLocksAService(t *testing.T) {
	harness.Parallel(t)
	const host = "10.0.0.5"
	j := lan.New(t, host)
	keys := func(want int) (fingerprints []string) {
		t.Helper()
		harness.Eventually(t, func(context.Context) error {
			list := j.Script(host, "rollcall keys list")
			if fingerprints = regexp.MustCompile(`(?m)^[0-9a-f]{4}`).FindAllString(strings.Split(list, "\n\n")[0], -1); len(fingerprints) != want {
				return fmt.Errorf("want %d keys:\n%s", want, list)
			}
			return nil
		})
		return fingerprints
	}
	must.NoError(t, harness.Terminal(t, j.Home, "sh -c 'umask 077; rollcall keygen gossip >gossip.key'").Wait(harness.Context(t)))
	running := make(map[string]*localfleet.Process)
	typeCommand(j, host, "rollcall eds --gossip-key-file gossip.key", running)
	old := keys(1)[0]
	for _, line := range docs.Commands(t, keySections...) {
		switch {
		case strings.HasPrefix(line, "rollcall security check"):
			p := j.StartOn(host, line)
			if p.Wait(harness.Context(t)) == nil || p.ExitCode() != 1 {
				t.Errorf("%s\nexit code %d: %s", line, p.ExitCode(), p.Log())
			}
			docs.Printed(t, docs.SecurityPage, line).Check(t, p.Log())
		case line == "rollcall keys list":
			keys(2)
			docs.Printed(t, docs.SecurityPage, line).InAnyOrder().Check(t, j.Script(host, line))
		case strings.HasPrefix(line, "("):
			j.Script(host, line)
		case strings.HasPrefix(line, "rollcall keys use"):
			j.Script(host, strings.Replace(line, "3f2a", strings.Replace(strings.Join(keys(2), ""), old, "", 1), 1))
		case strings.HasPrefix(line, "rollcall keys remove"):
			j.Script(host, strings.Replace(line, "91c0", old, 1))
			if left := keys(1)[0]; left == old {
				t.Errorf("the old key %s is left", old)
			}
		default:
			typeCommand(j, host, line, running)
		}
	}
	j.AwaitEndpoint(running["rollcall eds"], j.API(host), "payments", "127.0.0.1")
}
