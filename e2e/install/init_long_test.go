package install

import (
	"context"
	"fmt"
	"net"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/docs"
	"github.com/rollcall-fleet/rollcall/e2e/harness/engines"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/e2e/harness/pebble"
	"github.com/rollcall-fleet/rollcall/e2e/harness/systemd"
	"github.com/rollcall-fleet/rollcall/e2e/harness/systemdhost"
	"github.com/rollcall-fleet/rollcall/e2e/harness/testfleet"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
	"github.com/rollcall-fleet/rollcall/internal/testutil/prereq"
)

// dockerUnit uses the storage driver vfs, because a machine's files are on an overlay already.
const dockerUnit = `[Service]
Type=notify
ExecStart=/usr/bin/dockerd --storage-driver vfs --exec-opt native.cgroupdriver=cgroupfs --log-level warn
Delegate=yes

[Install]
WantedBy=multi-user.target
`

// rentedMachine is a machine with systemd and Docker on a host of an Fleet. It has the images my/shop, my/shop:1 and
// my/shop:2, and the packages are in root's home directory.
type rentedMachine struct {
	*systemdhost.Machine
	fleet *pebble.Fleet
	host  string
}

// rent boots a machine. See systemd.Reserve for what to do first. app is the binary for the images.
func rent(f *pebble.Fleet, host, name, app string) *rentedMachine {
	t := f.T
	t.Helper()
	programs := engines.FetchDocker(t)
	m := &rentedMachine{systemd.Boot(t, systemdhost.Options{Network: f.Network.Namespace(f.Index[host])}), f, host}
	copyPackages(t, m.Machine, "/root")
	copyToMachine(t, m.Machine, "/root", filepath.Join(f.Dir, "acme-ca.pem"))
	must.NoError(t, m.Write(harness.Context(t), "/root/release", 0o755, harness.ReadFile(t, app)))
	must.NoError(t, m.Write(harness.Context(t), "/etc/systemd/system/docker.service", 0o644, []byte(dockerUnit)))
	m.sh(fmt.Sprintf(`echo %s >/etc/hostname; hostname %[1]s
rm -f /etc/resolv.conf /etc/apt/sources.list /etc/apt/sources.list.d/*; echo nameserver %s >/etc/resolv.conf
ln -sf %s/* /usr/bin/
systemctl enable --quiet --now docker
for tag in latest 1 2; do
	tar -c release | docker import -c "ENTRYPOINT [\"/release\", \"$tag\"]" -c "EXPOSE 8080" - my/shop:$tag
done`, name, pebble.CAHost, programs))
	return m
}

// rentOneMachine boots web-1 on the host FirstServer of a new Fleet, with images of the program in appDir. Other tests
// wait while this one has a machine, so build and download everything else first.
func rentOneMachine(t *testing.T, appDir string) *rentedMachine {
	t.Helper()
	prereq.Program(t, "iptables", "iptables")
	app := filepath.Join(t.TempDir(), filepath.Base(appDir))
	harness.GoBuild(t, appDir, app)
	envoyDeb(t)
	systemd.Reserve(t)
	return rent(pebble.New(t, pebble.FirstServer), pebble.FirstServer, "web-1", app)
}

// rentTwoMachines boots web-1 and web-2 on the hosts FirstServer and SecondServer of a new Fleet.
func rentTwoMachines(t *testing.T) (first, second *rentedMachine) {
	t.Helper()
	prereq.Program(t, "systemctl", "systemd")
	prereq.Program(t, "iptables", "iptables")
	app := filepath.Join(t.TempDir(), "release")
	harness.GoBuild(t, "e2e/testdata/release", app)
	envoyDeb(t) // Other tests wait while this one has a machine, so everything is built first.
	systemd.Reserve(t)
	f := pebble.New(t, pebble.FirstServer)
	return rent(f, pebble.FirstServer, "web-1", app), rent(f, pebble.SecondServer, "web-2", app)
}

// try runs lines of shell as root. As for every test, the environment points rollcall init at Pebble.
func (m *rentedMachine) try(ctx context.Context, lines string) (string, error) {
	environment := "export ROLLCALL_ACME_DIRECTORY=" + m.fleet.DirectoryURL() + " ROLLCALL_ACME_CA=/root/acme-ca.pem"
	return m.Run(ctx, "sh", "-ec", environment+"\ncd /root\n"+m.fleet.Renames.Replace(lines))
}

func (m *rentedMachine) sh(lines string) string {
	t := m.fleet.T
	t.Helper()
	out := must.Get(m.try(harness.ContextFor(t, 3*harness.Timeout), lines))(t)
	if strings.HasPrefix(lines, "rollcall") {
		t.Logf("%s# %s\n%s", m.host, lines, out)
	}
	return strings.TrimSpace(out)
}

// mentions runs lines of shell, and checks that their output has all the texts.
func (m *rentedMachine) mentions(lines string, texts ...string) string {
	m.fleet.T.Helper()
	out := m.sh(lines)
	for _, text := range texts {
		harness.AssertContains(m.fleet.T, out, m.fleet.Renames.Replace(text))
	}
	return out
}

// follow is like mentions, for commands of the page "Go to production". It also fails the test if they print a warning
// that the page does not show.
func (m *rentedMachine) follow(lines string, texts ...string) string {
	t := m.fleet.T
	t.Helper()
	out := m.mentions(lines, texts...)
	shown := m.fleet.Renames.Replace(strings.Join(docs.CodeBlocks(t, docs.ProductionPage, "text"), "\n"))
	for _, warning := range warningLine.FindAllString(out, -1) {
		if !strings.Contains(shown, strings.TrimSpace(warning)) {
			t.Errorf("%s prints a warning that %s does not show:\n%s", lines, docs.ProductionPage, warning)
		}
	}
	return out
}

// warningLine matches a line with a warning in any of the forms that rollcall's commands use.
var warningLine = regexp.MustCompile(`(?m)^.*\b([Ww]arning|WARN)\b.*$`)

// leavesUnchanged is like mentions, and also checks that the configuration and the units' processes stay the same.
func (m *rentedMachine) leavesUnchanged(lines string, texts ...string) {
	m.fleet.T.Helper()
	const state = "stat -c '%n %i %y' /etc/rollcall/*.*; systemctl show -p MainPID,UnitFileState rollcall-eds rollcall-agent rollcall-envoy"
	before := m.sh(state)
	m.mentions(lines, texts...)
	if after := m.sh(state); after != before {
		m.fleet.T.Errorf("%s has changed the machine from\n%s\nto\n%s", lines, before, after)
	}
}

// refuses checks that a command exits with 1, prints all the texts and changes nothing.
func (m *rentedMachine) refuses(command string, texts ...string) {
	m.fleet.T.Helper()
	m.leavesUnchanged(command+" || echo exit code $?", append(texts, "exit code 1")...)
}

// awaitSuccess repeats lines of shell until they succeed.
func (m *rentedMachine) awaitSuccess(lines string) {
	m.fleet.T.Helper()
	m.fleet.Eventually(harness.Paced(func(ctx context.Context) error {
		_, err := m.try(ctx, lines)
		return err
	}))
}

// caller returns an outside caller of the machine's Envoy, which verifies the certificate.
func (m *rentedMachine) caller() *testfleet.Client {
	c := testfleet.NewSecureClient(pebble.ShopHost, true, m.fleet.Roots, m.fleet.DialEnvoy(m.host))
	m.fleet.T.Cleanup(c.Close)
	return c
}

// awaitSite waits until 20 requests in a row succeed and reach the given number of containers. It returns how long after
// since the first of them was sent.
func (m *rentedMachine) awaitSite(containers int, since time.Time) time.Duration {
	m.fleet.T.Helper()
	return m.awaitInstances(m.caller(), containers, since)
}

// awaitInstances is like awaitSite for any caller.
func (m *rentedMachine) awaitInstances(caller *testfleet.Client, instances int, since time.Time) (took time.Duration) {
	m.fleet.T.Helper()
	caller = caller.WithTimeout(2 * time.Second)
	m.fleet.Eventually(func(ctx context.Context) error {
		took = time.Since(since)
		seen := make(map[string]bool)
		for range 20 {
			answer := caller.Get(ctx)
			if err := answer.Failure(); err != nil {
				return err
			}
			seen[answer.ID()] = true
		}
		if len(seen) != instances {
			return fmt.Errorf("%d instances answer, want %d", len(seen), instances)
		}
		return nil
	})
	return took.Round(100 * time.Millisecond)
}

// startLoad returns a function that ends the load, and fails the test if any request has failed.
func (m *rentedMachine) startLoad() (assertNoFailures func()) { return m.startLoadFrom(m.caller()) }

// startLoadFrom is like startLoad for any caller.
func (m *rentedMachine) startLoadFrom(caller *testfleet.Client) (assertNoFailures func()) {
	t := m.fleet.T
	load := localfleet.StartLoad(harness.ContextFor(t, 10*harness.Timeout), caller, 20)
	t.Cleanup(func() { load.Stop() })
	return func() {
		t.Helper()
		answers := load.Stop()
		t.Logf("%s has answered %d requests", m.host, len(answers))
		if failed := answers.Failed(); len(failed) > 0 {
			t.Errorf("%d requests to %s failed, the first at %s: %v", len(failed), m.host, failed[0].Sent, failed[0].Failure())
		}
	}
}

// openPorts returns the TCP ports of the machine that accept a connection from another host of the test's network.
func (m *rentedMachine) openPorts() (ports []int) {
	f := m.fleet
	must.NoError(f.T, f.Network.Within(f.Index[pebble.CAHost], func() error {
		for port := 1; port <= 65535; port++ {
			if conn, err := net.DialTimeout("tcp", net.JoinHostPort(f.Addr(m.host), strconv.Itoa(port)), harness.Timeout); err == nil {
				ports = append(ports, port)
				_ = conn.Close()
			}
		}
		return nil
	}))
	return ports
}

// TestLongFromAnEmptyMachineToProduction starts with one machine on loopback, grows from there, and on the way runs every
// command of the page "Go to production".
func TestLongFromAnEmptyMachineToProduction(t *testing.T) {
	harness.Parallel(t)
	prereq.Program(t, "ufw", "ufw")
	first, second := rentTwoMachines(t)
	f := first.fleet

	aboutPorts := docs.Commands(t, docs.FirewallSection) // TestFirewallTableListsEveryPortThatAFleetUses runs these.
	unused := slices.DeleteFunc(docs.Commands(t, docs.ProductionPage), func(c string) bool { return slices.Contains(aboutPorts, c) })
	page := func(prefix string) string {
		command := docs.Command(t, docs.ProductionPage, prefix)
		unused = slices.DeleteFunc(unused, func(c string) bool { return c == command })
		return command
	}
	withPorts := func(command, ports string) string { return strings.Replace(command, "-p 10.0.0.5::8080", ports, 1) }
	found, run, update := page("rollcall init --ip"), page("docker run"), page("rollcall replace")

	// The README's three commands give HTTPS on a single machine.
	readme := func(prefix string) string { return docs.Command(t, docs.Readme, prefix) }
	start := time.Now()
	first.sh(readme("apt install"))
	first.mentions(readme("rollcall init --domain"), "Created a new fleet at 127.0.0.1", "accepts its terms: data:", "-p 127.0.0.1::8080")
	// The page sets its route at this point, before Envoy has a certificate. The README's container claims it instead.
	first.follow(page("rollcall route set") + " --dry-run")
	container := first.sh(readme("docker run -d --restart"))
	t.Log("the three commands gave HTTPS after", first.awaitSite(1, start))
	name := first.sh("docker ps --format '{{.Names}}' --filter id=" + container)
	if ports := first.openPorts(); !slices.Equal(ports, []int{80, 443}) {
		t.Errorf("the ports %v are open, want 80 and 443", ports)
	}
	if udp := first.sh("ss -Hlun | grep -v ' 127.0.0.1:' || true"); udp != "" {
		t.Errorf("UDP ports are open:\n%s", udp)
	}
	first.leavesUnchanged("rollcall init --domain example.org", "Nothing needed to be changed")

	start = time.Now()
	must.NoError(t, first.Reboot(harness.Context(t)))
	t.Log("the site was back", first.awaitSite(1, start), "after the power cut")

	// The fleet moves to a real address.
	assertFirstNeverFailed := first.startLoad()
	first.refuses(found, "\n    "+name+"\n", "both -p 127.0.0.1::8080 and -p 10.0.0.5::8080")
	first.follow(page("rollcall route set"))
	first.sh("rollcall replace shop --settle 1s -- " + withPorts(run, "-p 127.0.0.1::8080 -p 10.0.0.5::8080"))
	first.follow(found, "Moved the fleet to 10.0.0.5", "18000 on 10.0.0.5", "rollcall-envoy is running")
	first.leavesUnchanged(found, "Nothing needed to be changed")
	first.awaitSuccess(`curl -sS http://127.0.0.1:9901/clusters | grep ^shop >endpoints
		grep ::10.0.0.5: endpoints
		! grep ::127.0.0.1: endpoints`)

	second.sh(page("apt install"))
	foundByMistake(second, strings.ReplaceAll(found, pebble.FirstServer, pebble.SecondServer))

	// The second machine joins, from behind ufw. It must leave the kernel's settings and modules alone, which it shares.
	second.sh("sed -i '/^IPT_SYSCTL=/d; /^IPT_MODULES=/d' /etc/default/ufw; ufw logging off; ufw --force enable")
	for _, rule := range docs.CommandsStarting(t, docs.ProductionPage, "ufw") {
		second.sh(page(rule))
	}
	invitation := first.follow(page("rollcall invite") + " --yes")
	second.follow(strings.Replace(page("rollcall join"), "TOKEN", invitation[strings.LastIndex(invitation, " ")+1:], 1))
	must.NoError(t, f.Network.Cut(t.Context(), f.Index[pebble.SecondServer], true))
	second.refuses("rollcall init", "cannot fetch the fleet's settings")
	must.NoError(t, f.Network.Cut(t.Context(), f.Index[pebble.SecondServer], false))
	unused = slices.DeleteFunc(unused, func(c string) bool { return c == "rollcall init" })
	second.follow("rollcall init", "-p 10.0.0.6::8080", page("rollcall route set"))
	assertSecondNeverFailed := second.startLoad()
	second.sh(withPorts(run, "-p 10.0.0.6::8080"))
	first.awaitSite(2, start)
	second.awaitSite(2, start)
	must.NoError(t, first.Write(harness.Context(t), "/root/site-ca.pem", 0o644, []byte(f.Script(pebble.CAHost,
		"curl -sSf --noproxy '*' --cacert "+f.Dir+"/acme-ca.pem https://"+pebble.CAHost+":15000/roots/0"))))
	first.sh("CURL_CA_BUNDLE=site-ca.pem " + page("curl") + " --fail")
	first.awaitSuccess("rollcall status")
	if status := first.follow(page("rollcall status"), "all is well"); strings.Contains(status, "127.0.0.1") {
		t.Errorf("the status reports something from before the move:\n%s", status)
	}

	const settleBriefly = "export ROLLCALL_SETTLE=1s; "
	first.follow(settleBriefly + update)
	second.follow(settleBriefly + withPorts(update, "-p 10.0.0.6::8080"))
	if release := second.caller().Get(t.Context()).Header.Get("X-Release"); release != "2" {
		t.Errorf("release %q answers after the update, want 2", release)
	}
	first.follow(page("rollcall backup"))
	first.mentions(page("(umask 077; tar")+"; tar -tf config.tar.gz", "eds.yaml", "route-policy.yaml")

	// A further domain needs no restart, and survives an edit of the server's file.
	first.sh("echo 'near: zone' >>/etc/rollcall/eds.yaml")
	first.mentions("rollcall init --domain example.net", "example.org, example.net", "rollcall-eds is running", "EDS servers: 10.0.0.6")
	first.sh("grep -q 'near: zone' /etc/rollcall/eds.yaml")
	second.leavesUnchanged("rollcall init", "Nothing needed to be changed")
	assertFirstNeverFailed()
	assertSecondNeverFailed()

	for _, pair := range [][2]*rentedMachine{{first, second}, {second, first}} {
		lost, survivor := pair[0], pair[1]
		survivor.awaitSite(2, start)
		survivor.awaitSuccess("rollcall status")
		must.NoError(t, f.Network.Cut(t.Context(), f.Index[lost.host], true))
		t.Log(survivor.host, "served the site alone", survivor.awaitSite(1, time.Now()), "after the loss")
		must.NoError(t, f.Network.Cut(t.Context(), f.Index[lost.host], false))
	}
	if orders := strings.Count(f.CA.Log(), "Added order"); orders != 1 {
		t.Errorf("the CA has received %d orders, want 1", orders)
	}
	if len(unused) > 0 {
		t.Errorf("these commands of %s were not run: %q", docs.ProductionPage, unused)
	}
}

// foundByMistake meets the refusals of init on a machine that has not joined, founds a fleet there, and undoes that in the
// way that init advises.
func foundByMistake(m *rentedMachine, found string) {
	m.refuses("runuser -u nobody -- rollcall init --acme-ca ''", "needs root", "rollcall demo")
	m.leavesUnchanged(found+" --dry-run", "Would create a new fleet at 10.0.0.6", "https: true", "Would start rollcall-agent")

	m.sh("systemd-run --quiet --unit blog python3 -m http.server 80; until ss -Hltn | grep -q ':80 '; do sleep 0.1; done")
	m.sh("cp /etc/rollcall/envoy.yaml .; echo '# mine' >>/etc/rollcall/envoy.yaml")
	m.refuses(found, "port 80 is in use by python3", "blog.service", "envoy.yaml has been edited", "\n    https: true\n")
	m.sh("systemctl stop blog; cp envoy.yaml /etc/rollcall; systemctl start rollcall-eds")
	m.sh(`curl -sSf -H 'Content-Type: application/json' -d '{"hosts": [{"ip_address": "127.0.0.1", "port": 9000}]}' \
		http://127.0.0.1:8080/edsservice/legacy`)
	m.refuses(found, "did not set up has 1 endpoint and 1 override")
	m.sh("rollcall unpin legacy --yes")

	output := m.mentions(found, "Created a new fleet at 10.0.0.6", "Restarted rollcall-eds", "-p 10.0.0.6::8080")
	_, undo, _ := strings.Cut(output, "undo this first:\n")
	undo, _, _ = strings.Cut(undo, "\nPorts:")
	m.leavesUnchanged(undo) // Pasting the lines by mistake does no harm.
	m.mentions("sysctl net.ipv4.ip_nonlocal_bind", "= 1")
	m.sh(strings.ReplaceAll(undo, "# to undo: ", ""))
	harness.AssertContains(m.fleet.T, undo, "move rollcall's files out of '/var/lib/rollcall'") // It is older than init.
	m.sh("mkdir old-fleet; mv /var/lib/rollcall/* old-fleet")
	m.mentions("sysctl net.ipv4.ip_nonlocal_bind", "= 0")
}
