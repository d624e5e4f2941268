//go:build long && release

package install

import (
	"fmt"
	"net/http"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/docs"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/e2e/harness/systemd"
	"github.com/rollcall-fleet/rollcall/internal/testutil/prereq"
)

const (
	previousRelease = "0.4.0"

	// slowestProblem is the longest that the status takes to report a lasting cause.
	slowestProblem = 2*time.Minute + 10*time.Second
)

// TestReleaseUpgradeAndRoutineWorkLoseNothing sets up the fleet of "Go to production" with the previous release, and
// takes it through an upgrade, routine work and a downgrade. loadedFleet.run says what is checked in each stage.
func TestReleaseUpgradeAndRoutineWorkLoseNothing(t *testing.T) {
	harness.Parallel(t)
	f := newLoadedFleet(t)
	web1, web2 := f.web1, f.web2
	for _, s := range []stage{
		{name: "install the packages", do: f.installPackages},
		{name: "restart the EDS servers and the agents", do: f.restartServersAndAgents},
		{name: "restart the Envoys", do: f.restartEnvoys},
		{name: "leave the upgraded fleet alone", do: f.leaveAlone},
		{name: "turn on calls", do: f.turnOnCalls},
		{name: "drain and reboot web-2", do: func() { f.drainAndReboot(web2, "web-2") }, turnsOff: web2,
			changesOverrides: true, changesContainers: true},
		{name: "deploy", do: f.deploy, changesOverrides: true, changesContainers: true},
		{name: "change the configuration of the Envoys", do: f.reconfigureEnvoys, editsFiles: true},
		{name: "reinstall the packages", do: f.reinstallPackages},
		{name: "renew the certificate", do: f.renewCertificate, changesOverrides: true},
		{name: "reboot web-1", do: func() { f.reboot(web1) }, turnsOff: web1, changesContainers: true},
		{name: "reboot web-2", do: func() { f.reboot(web2) }, turnsOff: web2, changesContainers: true},
		{name: "use a new setting", do: f.setResponseHeader, changesOverrides: true},
		{name: "downgrade a server and upgrade it again", do: f.downgradeAndReturn},
		{name: "leave the fleet alone", do: f.leaveAlone},
	} {
		f.run(s)
	}
}

// newLoadedFleet follows the previous release's own page, stores some records, edits the files and starts the load.
func newLoadedFleet(t *testing.T) *loadedFleet {
	prereq.Program(t, "iptables", "iptables")
	shop, calls := filepath.Join(t.TempDir(), "release"), filepath.Join(t.TempDir(), "calls")
	harness.GoBuild(t, "e2e/testdata/release", shop)
	harness.GoBuild(t, "e2e/testdata/calls", calls)
	sources := filepath.Dir(harness.Release(t, previousRelease))
	oldPackages := []string{releaseDeb(t, previousRelease), previousEnvoyDeb(t, sources)}
	envoyDeb(t) // Other tests wait while this one has its machines, so everything is built first.
	systemd.Reserve(t)

	f := &loadedFleet{productionFleet: rentProductionMachines(t, shop)}
	for _, m := range f.machines() {
		for _, deb := range oldPackages {
			copyToMachine(t, m.Machine, "/root/old", deb)
		}
		must.NoError(t, m.Write(harness.Context(t), "/root/calls", 0o755, harness.ReadFile(t, calls)))
		m.sh("tar -c calls | docker import - my/calls")
		// As with Docker's own unit, a shutdown must leave it to dockerd to stop the containers.
		m.sh(`sed -i '/^Delegate=/a KillMode=process' /etc/systemd/system/docker.service; systemctl daemon-reload`)
	}

	previousPage := filepath.Join(sources, "docs", "go-to-production.md")
	page := func(prefix string) string { return docs.CommandsStarting(t, previousPage, prefix)[0] }
	f.setDNS("shop", publicWeb1, publicWeb2)
	f.onBothMachines("cd old; " + page("apt install"))
	f.web1.sh(page("rollcall init --ip"))
	invitation := strings.Fields(f.web1.sh(page("rollcall invite") + " --yes"))
	f.web2.sh(strings.Replace(page("rollcall join"), "TOKEN", invitation[len(invitation)-1], 1))
	f.web2.sh("rollcall init")
	f.onBothMachines(page("docker run"))

	f.startOutsideCallers()
	f.web1.sh("rollcall set shop --request-timeout 60s --wait; rollcall invite --for 1d")
	f.web2.sh("rollcall merge legacy 10.0.0.9:80 --reason 'not migrated' --wait")
	f.onBothMachines("for file in /etc/rollcall/*.yaml; do echo '# Edited.' >>$file; done")
	f.awaitAllIsWell()
	f.logf("web-1 has stored:\n%s", f.read(f.web1, overrideRecords+machineRecords+containerRecords))
	return f
}

func previousEnvoyDeb(t *testing.T, sources string) string {
	dir := t.TempDir()
	must.NoError(t, runBuildStep(sources, nil, "python3", "scripts/package-envoy.py", "--nfpm", nfpmBinary(t),
		"--out", dir, "--version", previousRelease, "--compression", "zstd"))
	return filepath.Join(dir, "rollcall-envoy_"+previousRelease+"_"+runtime.GOARCH+".deb")
}

// installPackages would fail if dpkg asked about an edited file, because it has no input.
func (f *loadedFleet) installPackages() {
	f.web1.sh(f.pageCommand("rollcall backup"))
	for _, m := range f.machines() {
		m.mentions(f.pageCommand("apt install"), "rollcall-eds.service", "systemctl restart rollcall-envoy")
	}
}

func (f *loadedFleet) restartServersAndAgents() {
	for _, unit := range []string{"rollcall-eds", "rollcall-agent"} {
		for _, m := range f.machines() {
			f.restart(m, unit)
		}
	}
}

func (f *loadedFleet) restart(m *rentedMachine, unit string) {
	m.sh("systemctl restart " + unit)
	f.awaitAllIsWell()
}

func (f *loadedFleet) restartEnvoys() {
	for _, m := range f.machines() {
		f.interrupt(m, m.step("systemctl restart rollcall-envoy"))
		f.awaitTraffic()
		if old := m.sh("readlink /proc/[0-9]*/exe | grep 'rollcall.*deleted' || true"); old != "" {
			f.T.Errorf("%s still runs the previous release:\n%s", m.host, old)
		}
	}
}

func (f *loadedFleet) leaveAlone() {
	time.Sleep(slowestProblem)
	f.web1.mentions("rollcall status", "all is well")
}

func (f *loadedFleet) turnOnCalls() {
	f.onBothMachines(docs.CommandsStarting(f.T, callsPage, "rollcall init --calls")[0])
	f.onBothMachines(runCart)
	f.awaitBothEndpoints("cart", "pay")
	for _, m := range f.machines() {
		m.awaitSuccess("curl -sSf -H 'Host: cart' http://169.254.80.80/")
	}
	f.startInsideCallers()
}

// deploy replaces releases that have no graceful shutdown. The new cart has one, because the later reboots do not
// drain, and Envoy cannot retry a POST that an application drops. The site gets only GET requests.
func (f *loadedFleet) deploy() {
	f.web1.sh(f.pageCommand("rollcall route set")) // In the previous release's page, the route was in a label.
	f.onBothMachines(f.pageCommand("rollcall replace"))
	f.onBothMachines("rollcall replace cart --settle 2s -- " + strings.Replace(runCart, "/calls serve", "/calls graceful", 1))
	f.assertHeader("X-Release", "2")
}

func (f *loadedFleet) reconfigureEnvoys() {
	f.onBothMachines("echo 'hsts: 1d' >>/etc/rollcall/envoy.yaml; systemctl reload rollcall-envoy")
	f.assertHeader("Strict-Transport-Security", "max-age=86400")
	f.onBothMachines(`echo 'tcp: [169.254.80.81:8080=cart]' >>/etc/rollcall/calls/envoy.yaml
		systemctl reload rollcall-calls
		curl -sSf http://169.254.80.81:8080/`)
}

func (f *loadedFleet) reinstallPackages() {
	for _, m := range f.machines() {
		m.mentions(f.pageCommand("apt install")+" --reinstall", "reload rollcall-envoy", "reload rollcall-calls")
		f.restartAndReload(m)
	}
}

// restartAndReload does what the package asks for on a machine whose Envoys can reload.
func (f *loadedFleet) restartAndReload(m *rentedMachine) {
	m.sh("rollcall rolling-restart rollcall-eds rollcall-agent 'rollcall@*'")
	m.sh("systemctl reload rollcall-envoy rollcall-calls")
	f.awaitAllIsWell()
}

func (f *loadedFleet) renewCertificate() {
	serialAt := func(m *rentedMachine) string { return f.visit(m).TLS.PeerCertificates[0].SerialNumber.String() }
	f.assertOrders(1)
	old := serialAt(f.web1)
	f.web2.sh("rollcall certs renew " + hostOfSite("shop"))
	f.await("both Envoys present the new certificate", func() error {
		if first, second := serialAt(f.web1), serialAt(f.web2); first == old || first != second {
			return fmt.Errorf("they present %s and %s, and the old one was %s", first, second, old)
		}
		return nil
	})
	f.assertOrders(2)
}

func (f *loadedFleet) drainAndReboot(m *rentedMachine, name string) {
	m.sh("rollcall drain --machine " + name + " --wait --linger 5s")
	f.shutDownAndBoot(m)
	m.sh("rollcall undrain --machine " + name)
	f.awaitBothEndpoints("shop", "cart", "pay")
}

func (f *loadedFleet) reboot(m *rentedMachine) {
	f.shutDownAndBoot(m)
	f.awaitBothEndpoints("shop", "cart", "pay")
}

// shutDownAndBoot has systemd stop all units, and boots the machine again with the same files.
func (f *loadedFleet) shutDownAndBoot(m *rentedMachine) {
	f.interrupt(m, func() {
		systemd.ShutDown(f.T, m.Machine)
		must.NoError(f.T, f.Network.Cut(f.T.Context(), f.Index[m.host], true))
		f.logf("%s is off", m.host)
		// Unlike a real machine's network, the namespace outlives the reboot.
		f.Script(m.host, "nft flush ruleset; ip link delete docker0")
		time.Sleep(20 * time.Second) // A real machine spends this time in its firmware and kernel.
		must.NoError(f.T, f.Network.Cut(f.T.Context(), f.Index[m.host], false))
		f.logf("%s boots", m.host)
	})
	must.NoError(f.T, m.Reboot(harness.ContextFor(f.T, 3*harness.Timeout)))
	f.awaitTraffic()
}

const newHeader, newValue = "X-Frame-Options", "DENY"

func (f *loadedFleet) setResponseHeader() {
	f.web1.sh("rollcall set shop --compress --headers '" + newHeader + ": " + newValue + "' --wait")
	f.assertHeader(newHeader, newValue)
}

// downgradeAndReturn also restarts the other server, so that all Envoys and agents move to the downgraded one.
func (f *loadedFleet) downgradeAndReturn() {
	f.web2.sh("dpkg -i old/*.deb")
	f.restart(f.web2, "rollcall-eds")
	f.assertHeader(newHeader, newValue)
	f.restart(f.web1, "rollcall-eds")
	time.Sleep(slowestProblem)
	for _, m := range f.machines() {
		m.mentions("rollcall status --server "+m.host, "all is well")
	}
	f.assertHeader(newHeader, "") // The previous release keeps the setting, but does not apply it.

	f.web2.sh(f.pageCommand("apt install"))
	f.restartAndReload(f.web2)
	f.assertHeader(newHeader, newValue)
	f.web2.sh("systemctl is-enabled rollcall-calls")
	f.assertOrders(2)
}

// awaitBothEndpoints waits until each service is served from both machines, according to both EDS servers.
func (f *loadedFleet) awaitBothEndpoints(services ...string) {
	for _, m := range f.machines() {
		for _, service := range services {
			m.awaitSuccess(fmt.Sprintf("rollcall hosts %s --server %s | grep -c ' up .* yes ' | grep -x 2", service, m.host))
		}
	}
}

// visit requests the site from the machine's Envoy, and returns the response without its body.
func (f *loadedFleet) visit(m *rentedMachine) *http.Response {
	f.T.Helper()
	client := http.Client{Transport: f.transportTo(f.shopAt(m), harness.Timeout), Timeout: harness.Timeout}
	response := must.Get(client.Get("https://" + hostOfSite("shop")))(f.T)
	must.NoError(f.T, response.Body.Close())
	return response
}

func (f *loadedFleet) assertHeader(name, want string) {
	f.T.Helper()
	for _, m := range f.machines() {
		if got := f.visit(m).Header.Get(name); got != want {
			f.T.Errorf("%s sends %s: %q, want %q", m.host, name, got, want)
		}
	}
}

func (f *loadedFleet) assertOrders(want int) {
	f.T.Helper()
	if got := strings.Count(f.CA.Log(), "Added order"); got != want {
		f.T.Errorf("the CA has received %d orders, want %d", got, want)
	}
}
