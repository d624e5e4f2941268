package e2e

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/cookiejar"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

const addressesPage = "docs/addresses.md"

// newLiteralHosts is like newReadmeHosts, but each host has the address by which the test calls it, in a /24 network.
// Tests that change addresses can then run the manual's commands unchanged.
func newLiteralHosts(t *testing.T, addrs ...string) joinHosts {
	t.Helper()
	j := joinHosts{newReadmeHosts(t, addrs...)}
	j.renames = strings.NewReplacer()
	for _, addr := range addrs {
		j.setAddress(addr, addr)
	}
	return j
}

// setAddress replaces all addresses of a host.
func (j joinHosts) setAddress(host, addr string) {
	j.t.Helper()
	j.script(host, "ip -4 addr flush dev eth0; ip addr add "+addr+"/24 dev eth0")
}

// expectOutput runs a script once, and checks that its output, including standard error, has each of the wanted texts.
// The script's exit code is appended as "exit code N".
func (j joinHosts) expectOutput(host, script string, wants ...string) string {
	j.t.Helper()
	out := j.script(host, "code=0; ("+script+"\n) 2>&1 || code=$?; echo exit code $code")
	for _, want := range wants {
		if !strings.Contains(out, want) {
			j.t.Fatalf("%s printed\n%s\nwant %q", script, out, want)
		}
	}
	return out
}

// machineFile returns the contents of a file in a host's machine directory.
func (j joinHosts) machineFile(host, name string) string {
	j.t.Helper()
	return string(mustFunc(os.ReadFile(filepath.Join(j.folder(host), name)))(j.t))
}

// awaitRouted waits until the Envoy on a host answers for a service.
func (j joinHosts) awaitRouted(host, service string) {
	j.t.Helper()
	j.awaitOutput(host, "curl -s --max-time 5 -o /dev/null -w '%{http_code}' -H 'host: "+service+"' 127.0.0.1:10000", "200")
}

func addressesCommand(t *testing.T, prefix string) string {
	t.Helper()
	return commandsStarting(t, addressesPage, prefix)[0]
}

func TestAddressesPageCommandsAreCovered(t *testing.T) {
	t.Parallel()
	assertCommandsCovered(t, addressesPage, commandsOf(t, addressesPage), map[string]string{
		"rollcall join --address 10.0.0.17":                  "TestMachinesFollowNewAddresses",
		"rollcall eds --ip 10.0.0.15":                        "TestMachinesFollowNewAddresses",
		"rollcall join 10.0.0.15":                            "TestMachinesFollowNewAddresses",
		"rollcall eds --ip 10.0.0.5 --public-ip 203.0.113.5": "TestFleetWorksThroughNamesAndNAT",
		"rollcall join --public-ip 203.0.113.7":              "TestFleetWorksThroughNamesAndNAT",
	})
}

func TestMachinesFollowNewAddresses(t *testing.T) {
	t.Parallel()
	const first, web, edge, otherFleet = "10.0.0.5", "10.0.0.7", "10.0.0.8", "10.0.0.9"
	j := newLiteralHosts(t, first, web, edge, otherFleet)
	server := j.startFirstServer(first, "rollcall eds --ip 10.0.0.5 --fleet shop")
	j.script(web, j.script(first, "rollcall invite"))
	j.script(edge, j.script(first, "rollcall invite --role envoy"))
	j.startOn(edge, "rollcall envoy run --dynamic")
	j.startOn(first, "rollcall envoy run --dynamic")

	// With one address, an application follows by itself. It may have to try twice if the server is slow, as under
	// systemd.
	j.setAddress(web, "10.0.0.27")
	j.awaitOutput(web, "rollcall run --service probe -p 9000 -- printenv ROLLCALL_ADDRESS || true", "10.0.0.27:9000")

	// With two addresses, the user has to choose.
	j.setAddress(web, "10.0.0.37")
	j.script(web, "ip addr add 10.0.0.17/24 dev eth0")
	j.expectOutput(web, "rollcall join", "no longer has the address 10.0.0.27", "rollcall join --address")
	j.expectOutput(web, "rollcall join --address 10.0.0.99", "is not an address of this machine", "exit code 1")
	j.expectOutput(web, addressesCommand(t, "rollcall join --address"), "at 10.0.0.17,", "exit code 0")
	j.startOn(web, "rollcall upstream -p 8081")
	j.awaitOutput(first, "rollcall hosts myservice", "10.0.0.17:8081")
	j.awaitOutput(first, "rollcall machines", "10.0.0.17")
	j.awaitRouted(edge, "myservice")

	// The server moves. Its own machine follows without any command, and keeps the fleet's name.
	must(t, 0, server.Stop(testContext(t, waitTimeout)))
	j.expectOutput(edge, "rollcall join", "rollcall join NEW_ADDRESS")
	j.expectOutput(edge, "rollcall services", "rollcall join NEW_ADDRESS")
	j.setAddress(first, "10.0.0.15")
	awaitLog(t, j.startOn(first, addressesCommand(t, "rollcall eds --ip 10.0.0.15")), "now uses the server's new address")
	j.awaitOutput(first, "rollcall hosts myservice", "10.0.0.17:8081")

	j.startFirstServer(otherFleet, "rollcall eds --ip 10.0.0.9")
	before := j.machineFile(edge, "ca.pem") + j.machineFile(edge, "machine.yaml")
	j.awaitOutput(edge, "rollcall join 10.0.0.9 2>&1 || true", "not an EDS server of this machine's fleet")
	if after := j.machineFile(edge, "ca.pem") + j.machineFile(edge, "machine.yaml"); after != before {
		t.Errorf("another fleet's server changed the machine's files to\n%s", after)
	}
	for _, host := range []string{web, edge} {
		j.awaitOutput(host, addressesCommand(t, "rollcall join 10.0.0.15"), "now uses the EDS server at 10.0.0.15:8080")
	}
	for _, host := range []string{first, web, edge} {
		if settings := j.machineFile(host, "machine.yaml"); strings.Contains(settings, "10.0.0.5:") {
			t.Errorf("%s still lists the server's old address:\n%s", host, settings)
		}
	}
	// Only an Envoy that is connected to the server's new address can know this service.
	j.startOn(web, "rollcall upstream -p 8082 --service later")
	j.awaitRouted(edge, "later")
	j.awaitRouted(first, "later")
}

// putBehindNAT makes gateway, whose address is public, translate that address to the private one of host.
func (j joinHosts) putBehindNAT(host, gateway string) {
	j.t.Helper()
	router := host[:strings.LastIndex(host, ".")] + ".1"
	j.script(gateway, fmt.Sprintf(`ip addr add %[3]s/24 dev eth0
echo 1 >/proc/sys/net/ipv4/ip_forward
for device in all eth0; do echo 0 >/proc/sys/net/ipv4/conf/$device/send_redirects; done
nft -f - <<END
table ip nat {
	chain prerouting { type nat hook prerouting priority -100; ip daddr %[2]s dnat to %[1]s; }
	chain postrouting { type nat hook postrouting priority 100; ip saddr %[1]s snat to %[2]s; }
}
END`, host, gateway, router))
	j.script(host, "ip route add default via "+router)
}

// withHostsFile returns a script that runs command with a line added to its own view of /etc/hosts.
func withHostsFile(t *testing.T, line, command string) string {
	t.Helper()
	file := filepath.Join(t.TempDir(), "hosts")
	must(t, 0, os.WriteFile(file, []byte("127.0.0.1 localhost\n"+line+"\n"), 0o600))
	return "unshare --mount sh -ec 'mount --bind " + file + " /etc/hosts; exec " + command + "'"
}

func TestFleetWorksThroughNamesAndNAT(t *testing.T) {
	t.Parallel()
	const (
		first, firstPublic = "10.0.0.5", "203.0.113.5"
		web, webPublic     = "10.0.1.7", "203.0.113.7"
		edge               = "203.0.113.8"
	)
	j := newLiteralHosts(t, first, firstPublic, web, webPublic, edge)
	j.putBehindNAT(first, firstPublic)
	j.putBehindNAT(web, webPublic)
	withName := func(command string) string { return withHostsFile(t, firstPublic+" eds.example.org", command) }

	// The server announces only its private address, which edge cannot reach.
	server := j.startFirstServer(first, "rollcall eds --ip 10.0.0.5 --http-host eds.example.org")
	j.script(edge, withName(strings.Replace(j.script(first, "rollcall invite --role envoy"), first, "eds.example.org", 1)))
	inside := j.startOn(first, "rollcall upstream -p 8081 --service inside")
	j.script(edge, withName("rollcall join"))
	j.awaitOutput(edge, withName("rollcall hosts inside"), "10.0.0.5:8081")
	j.startOn(edge, "rollcall envoy run --dynamic --node-id outside")
	j.awaitOutput(first, "rollcall clients", "outside")

	inside.Kill()
	must(t, 0, server.Stop(testContext(t, waitTimeout)))
	j.startOn(first, addressesCommand(t, "rollcall eds --ip 10.0.0.5 --public-ip"))
	j.awaitOutput(first, "rollcall invite", "rollcall join 203.0.113.5 ")
	j.expectOutput(web, j.script(first, "rollcall invite"), "run `rollcall join --public-ip 203.0.113.7`", "exit code 0")
	j.expectOutput(web, addressesCommand(t, "rollcall join --public-ip"), "Other machines reach it at 203.0.113.7")
	j.startOn(web, "rollcall upstream -p 8081")
	// Python's HTTPServer would first wait for a name server, which this network does not have.
	j.startOn(web, `rollcall run --service shop -p 9000 -- python3 -c 'import http.server, socketserver
socketserver.ThreadingTCPServer(("", 9000), http.server.SimpleHTTPRequestHandler).serve_forever()'`)
	j.startOn(web, "rollcall agent --containers none --http 127.0.0.1:8080")
	j.awaitOutput(web, "curl -sS -X PUT 127.0.0.1:8080/register/local/127.0.0.1:9000", `"served":true`)
	for _, service := range []string{"myservice", "shop", "local"} {
		j.awaitRouted(edge, service)
	}
	if out := j.script(web, "rollcall join --public-ip none"); strings.Contains(out, "Other machines reach it at") {
		t.Errorf("the public address was not removed:\n%s", out)
	}
}

// A server that is the first of its fleet has no directory yet, and must reach itself at its private address.
func TestFirstServerJoinsItsOwnMachineAtASecondAddress(t *testing.T) {
	t.Parallel()
	const first = "10.0.0.5"
	j := newLiteralHosts(t, first)
	j.script(first, "ip addr add 10.0.0.25/24 dev eth0")
	j.startFirstServer(first, "rollcall eds --ip 10.0.0.25")
	j.awaitOutput(first, "rollcall invite", "rollcall join 10.0.0.25 ")
	j.awaitOutput(first, "rollcall join", "at 10.0.0.25,")
}

func TestFirstServerBehindNATJoinsWithoutHairpin(t *testing.T) {
	t.Parallel()
	const first = "10.0.0.5"
	j := newLiteralHosts(t, first)
	j.startFirstServer(first, addressesCommand(t, "rollcall eds --ip 10.0.0.5 --public-ip"))
	j.awaitOutput(first, "rollcall invite", "rollcall join 203.0.113.5 ")
	j.expectOutput(first, "rollcall join", "at 10.0.0.5,", "Other machines reach it at 203.0.113.5", "exit code 0")
}

// awaitConsole waits until the console that p serves on a host can reach an EDS server.
func (j joinHosts) awaitConsole(p *localfleet.Process, host string) {
	j.t.Helper()
	browser := &http.Client{Jar: mustFunc(cookiejar.New(nil))(j.t)}
	must(j.t, 0, p.Await(testContext(j.t, waitTimeout), func(context.Context) error {
		login, _, complete := strings.Cut(p.Log(), "\n")
		if !complete {
			return errors.New("the console has not printed its address")
		}
		if _, _, err := j.get(browser, host, login, ""); err != nil {
			return err
		}
		root, _, _ := strings.Cut(login, "?")
		if _, body, err := j.get(browser, host, root+"verdict", ""); err != nil || !strings.Contains(body, `"role":"operator"`) {
			return fmt.Errorf("the verdict is %q: %w", body, err)
		}
		return nil
	}))
}

func TestOperatorMachineOutlivesItsFirstServer(t *testing.T) {
	t.Parallel()
	const first, second, desk, otherFleet = "10.0.0.5", "10.0.0.6", "10.0.0.9", "10.0.0.10"
	j := newLiteralHosts(t, first, second, desk, otherFleet)
	server := j.startFirstServer(first, "rollcall eds --ip 10.0.0.5")
	j.startFirstServer(otherFleet, "rollcall eds --ip 10.0.0.10")
	j.script(desk, j.script(first, "rollcall invite --role operator"))
	console := j.startOn(desk, "rollcall console --no-browser")
	j.awaitConsole(console, desk)
	// No long-running process renews these copies of the directory.
	copies := t.TempDir()
	j.script(desk, fmt.Sprintf("for copy in learns unaware named; do cp -a %s %s/$copy; done", j.folder(desk), copies))

	j.script(second, j.script(first, "rollcall invite --role eds --from 10.0.0.6 --yes"))
	j.startOn(second, "rollcall eds")
	j.awaitOutput(desk, fmt.Sprintf("rollcall machines --joined %[1]s/learns >/dev/null; cat %[1]s/learns/machine.yaml", copies),
		"10.0.0.6:8080")
	j.awaitConsole(console, desk)
	j.awaitOutput(desk, "cat "+j.folder(desk)+"/machine.yaml", "10.0.0.6:8080")

	// The first server is switched off, so connections to it time out.
	j.script(first, "nft 'add table ip off; add chain ip off input { type filter hook input priority 0; policy drop; }'")
	j.awaitOutput(desk, fmt.Sprintf(`cd %s/learns
sed -i 's/^server:.*/server: ["https:\/\/10.0.0.5:8080", "https:\/\/10.0.0.6:8080"]/' machine.yaml
touch -d '2 days ago' machine.yaml
rollcall machines --joined . >/dev/null
find machine.yaml -mtime -1`, copies), "machine.yaml")
	j.script(first, "nft delete table ip off")
	server.Kill()

	j.awaitConsole(console, desk)
	j.awaitOutput(desk, "rollcall machines", "operator")
	j.awaitOutput(desk, "rollcall machines --server 10.0.0.6 --joined "+copies+"/unaware", "operator")
	j.awaitOutput(desk, withHostsFile(t, second+" eds.example.org",
		"rollcall machines --server eds.example.org --joined "+copies+"/named"), "operator")
	j.awaitOutput(desk, "rollcall machines --server https://10.0.0.10:8080 2>&1 || true", "pass --ca")
}

func TestClonedMachineIsReported(t *testing.T) {
	t.Parallel()
	const first, web, clone = "10.0.0.5", "10.0.0.7", "10.0.0.8"
	j := newLiteralHosts(t, first, web, clone)
	j.startFirstServer(first, "rollcall eds --ip 10.0.0.5")
	j.script(web, j.script(first, "rollcall invite")+" --name web")
	j.script(clone, "cp -a "+j.folder(web)+" "+j.folder(clone))
	for range 3 {
		j.script(web, "rollcall join")
		j.script(clone, "rollcall join")
	}
	j.awaitOutput(first, "rollcall status || true", "problem: the machines at 10.0.0.7 and 10.0.0.8 share the key of web")
}

func TestSavedNameWorksWithThePreviousRelease(t *testing.T) {
	t.Parallel()
	const first, desk, other = "10.0.0.5", "10.0.0.9", "10.0.0.10"
	release := mustFunc(previousRelease())(t)
	j := newLiteralHosts(t, first, desk, other)
	withName := func(command string) string { return withHostsFile(t, first+" eds.example.org", command) }
	server := j.startFirstServer(first, release+" eds --ip 10.0.0.5 --http-host eds.example.org")
	invite := func() string { return j.script(first, release+" invite --role operator") }
	j.script(desk, withName(strings.Replace(invite(), first, "eds.example.org", 1)))
	j.script(other, invite())
	j.expectOutput(other, "rollcall leave", "this machine has left", "exit code 0")

	// Both releases can use and renew the directory, at a server of either release.
	useBothReleases := func() {
		for _, program := range []string{release, "rollcall"} {
			j.awaitOutput(desk, withName(program+" machines"), "operator")
			j.script(desk, withName(program+" join"))
		}
		if settings := j.machineFile(desk, "machine.yaml"); !strings.Contains(settings, "https://eds.example.org:8080") {
			t.Errorf("the name was lost:\n%s", settings)
		}
	}
	useBothReleases()
	must(t, 0, server.Stop(testContext(t, waitTimeout)))
	j.startOn(first, "rollcall eds --ip 10.0.0.5 --http-host eds.example.org")
	j.awaitOutput(desk, withName("rollcall join"), "is in the fleet")
	useBothReleases()
}

func TestMachinesLearnAServersNewAddressFromItsPeer(t *testing.T) {
	t.Parallel()
	const first, second, edge = "10.0.0.5", "10.0.0.6", "10.0.0.8"
	j := newLiteralHosts(t, first, second, edge)
	peer := j.startFirstServer(first, "rollcall eds --ip 10.0.0.5")
	j.script(second, j.script(first, "rollcall invite --role eds --from 10.0.0.6 --yes"))
	j.script(edge, j.script(first, "rollcall invite --role envoy"))
	const listServers = "rollcall join >/dev/null; grep ^server: $ROLLCALL_JOINED/machine.yaml"
	// The server uses a copy of the directory, as if it could not write to the one that commands use.
	j.script(second, "cp -a "+j.folder(second)+" "+j.folder(second)+"-server")
	startSecond := func(ip string) *localfleet.Process {
		return j.startOn(second, "rollcall eds --ip "+ip+" --joined "+j.folder(second)+"-server")
	}
	server := startSecond(second)
	j.awaitOutput(edge, listServers, `["https://10.0.0.5:8080","https://10.0.0.6:8080"]`)
	// The last step needs the list of machines, which this server copies from its peer.
	j.awaitOutput(first, "rollcall machines --server https://10.0.0.6:8080", "envoy")

	must(t, 0, server.Stop(testContext(t, waitTimeout)))
	j.setAddress(second, "10.0.0.16")
	startSecond("10.0.0.16")
	j.awaitOutput(edge, listServers, `["https://10.0.0.5:8080","https://10.0.0.16:8080"]`)

	// Without the peer, a command on the server's machine finds the server at the machine's new address.
	peer.Kill()
	j.awaitOutput(second, "rollcall machines", "envoy")
}
