package main

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/rollcall-fleet/rollcall/cmd/rollcall/cli"
	"github.com/rollcall-fleet/rollcall/internal/certs"
)

// machineOf writes the folder of a machine that has joined, and has commands use it.
func machineOf(t *testing.T, role string) (dir string) {
	t.Helper()
	dir = t.TempDir()
	ca, err := certs.NewCA("fleet", 0)
	if err != nil {
		t.Fatal(err)
	}
	cert, key, err := ca.Issue(certs.Leaf{Name: "web"})
	text := `name: web
role: ` + role + `
fleet: shop
address: 10.0.0.7
server: ["https://10.0.0.5:8080", "https://10.0.0.6:8080"]
ca: ca.pem
cert: machine.pem
key: machine-key.pem
eds: ["10.0.0.5:18000", "10.0.0.6:18000"]
tls-ca: ca.pem
tls-cert: machine.pem
tls-key: machine-key.pem
`
	if role == "upstream" || role == "eds" {
		text += "join: [\"10.0.0.5:7946\", \"10.0.0.6:7946\"]\ngossip-key-file: gossip.key\neds-pub: eds.pub\n"
	}
	if role == "eds" {
		text += "ip: 10.0.0.7\n"
	}
	for name, content := range map[string]string{
		"machine.yaml": text, "ca.pem": string(ca.PEM), "machine.pem": string(cert), "machine-key.pem": string(key),
		"gossip.key": "MDEyMzQ1Njc4OTAxMjM0NTY3ODkwMTIzNDU2Nzg5MDE=\n", "eds.pub": "eds-public-key x\n",
	} {
		err = errors.Join(err, os.WriteFile(filepath.Join(dir, name), []byte(content), 0o600))
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Setenv("ROLLCALL_JOINED", dir)
	return dir
}

func TestCommandsHaveWhatTheMachineHasOfItsFleet(t *testing.T) {
	const (
		pool      = "join=[10.0.0.5:7946,10.0.0.6:7946] fleet=shop gossip-key-file=DIR/gossip.key eds-pub=DIR/eds.pub"
		alone     = "join=[127.0.0.1:7946] fleet=rollcall gossip-key-file= eds-pub="
		api       = "server=[https://10.0.0.5:8080,https://10.0.0.6:8080] ca=DIR/ca.pem cert=DIR/machine.pem key=DIR/machine-key.pem"
		loopback  = "server=[127.0.0.1:8080] ca= cert= key="
		secrets   = " tls-ca=DIR/ca.pem tls-cert=DIR/machine.pem tls-key=DIR/machine-key.pem"
		discovery = "eds=[10.0.0.5:18000,10.0.0.6:18000]" + secrets
	)
	for _, tt := range []struct{ role, line, want string }{
		{"upstream", "upstream -p 1", pool + " address=10.0.0.7"},
		{"upstream", "run -p 1 --service s", pool + " address=10.0.0.7"},
		{"upstream", "agent", pool + " address=10.0.0.7"},
		{"upstream", "register --service s --address 10.0.0.7:1", pool + " address=10.0.0.7:1"},
		{"upstream", "register --service s", pool + " address="},
		{"upstream", "status", api},
		{"envoy", "envoy run --dynamic", discovery},
		{"envoy", "envoy bootstrap --api rest", "eds=[10.0.0.5:8080,10.0.0.6:8080]" + secrets},
		{"envoy", "grpc bootstrap", discovery},
		{"envoy", "upstream", alone + " address=127.0.0.1"},
		{"eds", "eds", "ip=10.0.0.7 join=[10.0.0.5:7946,10.0.0.6:7946] fleet=shop gossip-key-file= eds-pub="},
		{"upstream", "eds", "join=[] fleet=rollcall gossip-key-file="}, // it is the user's own

		// What is given comes first, and nothing is mixed with what does not fit.
		{"upstream", "upstream --address 10.0.0.8", pool + " address=10.0.0.8"},
		{"upstream", "upstream --join 10.0.0.6", strings.Replace(pool, "[10.0.0.5:7946,10.0.0.6:7946]", "[10.0.0.6]", 1)},
		{"upstream", "upstream --join 10.9.9.9", strings.Replace(alone, "127.0.0.1:7946", "10.9.9.9", 1) + " address=127.0.0.1"},
		{"upstream", "upstream --fleet other", strings.Replace(alone, "fleet=rollcall", "fleet=other", 1)},
		{"upstream", "upstream --gossip-key-file own.key", strings.Replace(alone, "key-file=", "key-file=own.key", 1)},
		{"operator", "status --server 10.0.0.6", strings.Replace(api, "[https://10.0.0.5:8080,https://10.0.0.6:8080]", "[10.0.0.6]", 1)},
		{"operator", "status --server 10.9.9.9", strings.Replace(loopback, "127.0.0.1:8080", "10.9.9.9", 1)},
		{"operator", "status --server http://10.0.0.5:8080", strings.Replace(loopback, "127.0.0.1:8080", "http://10.0.0.5:8080", 1)},
		{"operator", "status --token-file token", loopback},
		{"operator", "status --ca own.pem", strings.Replace(loopback, "ca=", "ca=own.pem", 1)},
		{"envoy", "envoy run --tls-ca own.pem", "eds=[] tls-ca=own.pem tls-cert= tls-key="},
		{"envoy", "envoy run --eds 127.0.0.1:18000", "eds=[127.0.0.1:18000] tls-ca= tls-cert= tls-key="},
		{"upstream", "upstream --joined none", alone + " address=127.0.0.1"},
	} {
		t.Run(tt.role+" "+tt.line, func(t *testing.T) {
			dir := machineOf(t, tt.role)
			c, err := cli.Parse(newRoot(), strings.Fields(tt.line))
			if err != nil {
				t.Fatal(err)
			}
			for want := range strings.FieldsSeq(strings.ReplaceAll(tt.want, "DIR", dir)) {
				name, value, _ := strings.Cut(want, "=")
				if f := c.Flags().Lookup(name); f == nil {
					t.Errorf("there is no --%s", name)
				} else if f.Value.String() != value {
					t.Errorf("--%s is %s, want %s", name, f.Value, value)
				}
			}
		})
	}
}

func TestVariablesAndFilesComeBeforeWhatTheMachineHas(t *testing.T) {
	dir := machineOf(t, "upstream")
	config := filepath.Join(t.TempDir(), "web.yaml")
	if err := os.WriteFile(config, []byte("address: 10.0.0.9\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	t.Setenv("ROLLCALL_JOIN", "10.0.0.6")
	c, err := cli.Parse(newRoot(), []string{"upstream", "--config", config})
	if err != nil {
		t.Fatal(err)
	}
	for name, want := range map[string]string{"address": "10.0.0.9", "join": "[10.0.0.6]", "gossip-key-file": filepath.Join(dir, "gossip.key")} {
		if got := c.Flags().Lookup(name).Value.String(); got != want {
			t.Errorf("--%s is %s, want %s", name, got, want)
		}
	}
}

func TestFolderThatCannotBeReadEndsNoCommand(t *testing.T) {
	dir := machineOf(t, "upstream")
	if err := os.WriteFile(filepath.Join(dir, "machine.yaml"), []byte("role: [what"), 0o600); err != nil {
		t.Fatal(err)
	}
	if said, err := invoke(t, "upstream", "--check", "-p", "0"); err != nil || !strings.HasPrefix(said, "ok: ") {
		t.Errorf("%q, %v", said, err)
	}
}

func TestNothingIsFoundOnMachinesThatHaveJoined(t *testing.T) {
	for role, line := range map[string]string{"upstream": "upstream -p 8081", "envoy": "envoy run --dynamic"} {
		dir := machineOf(t, role)
		for _, name := range []string{"machine-key.pem", "gossip.key"} { // as in a folder for the group
			if err := os.Chmod(filepath.Join(dir, name), 0o640); err != nil {
				t.Fatal(err)
			}
		}
		if err := os.Chmod(dir, 0o770); err != nil { // as the packages make it
			t.Fatal(err)
		}
		if out, err := runSecurityCheck(t, strings.Fields(line)...); err != nil {
			t.Errorf("%s: %v\n%s", line, err, out)
		}
	}
}

func TestSecurityCheckKnowsWhatIPOpensAndLocks(t *testing.T) {
	dir := machineOf(t, "envoy")
	if out, err := runSecurityCheck(t, "eds", "--ip", "10.0.0.5", "--http", "0.0.0.0:8080"); err != nil {
		t.Errorf("with the fleet's own CA: %v\n%s", err, out)
	}
	out, _ := runSecurityCheck(t, "eds", "--ip", "10.0.0.5", "--http-cert", filepath.Join(dir, "machine.pem"), "--http-key", filepath.Join(dir, "machine-key.pem"))
	for _, want := range []string{"open: --xds 10.0.0.5 ", "open: --gossip 10.0.0.5 "} {
		if !strings.Contains(out, want) {
			t.Errorf("with a certificate of one's own, %q is not in\n%s", want, out)
		}
	}
}

func TestBootstrapHasEnvoyFollowTheCertificatesOfTheMachine(t *testing.T) {
	dir := machineOf(t, "envoy")
	own, err := invoke(t, "envoy", "bootstrap", "--eds", "10.0.0.5:18000", "--tls-ca", "ca.pem", "--tls-cert", "c.pem", "--tls-key", "k.pem")
	if err != nil || strings.Contains(own, " path:") || !strings.Contains(own, "filename: c.pem") {
		t.Errorf("with certificates of one's own: %v\n%s", err, own)
	}
	machine, err := invoke(t, "envoy", "bootstrap", "--dynamic")
	if err != nil || strings.Contains(machine, "filename") || !strings.Contains(machine, "path: "+dir+"/envoy-certificate.json") || !strings.Contains(machine, "path: "+dir+"/envoy-ca.json") {
		t.Errorf("with those of the machine: %v\n%s", err, machine)
	}
}
