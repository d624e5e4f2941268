package install

import (
	"fmt"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/docs"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/e2e/harness/pebble"
	"github.com/rollcall-fleet/rollcall/internal/testutil/prereq"
)

const (
	callsExample = "examples/calls"

	runCart = "docker run -d --restart unless-stopped -p 10.0.0.5::8080 -p 10.0.0.5::9090 -l rollcall.service=cart " +
		"-l rollcall.port=8080 -l rollcall.health=/ -l rollcall.internal=true " +
		"-l rollcall.pay.port=9090 -l rollcall.pay.protocol=h2 -l rollcall.pay.health=grpc my/calls /calls serve"
	callCart              = "curl -sSf -m 10 http://cart/"
	callCartFromContainer = "docker run --rm --add-host cart:169.254.80.80 my/curl " + callCart
	repairCalls           = "systemctl restart rollcall-calls-network"
	reinstall             = "dpkg -i rollcall_*.deb"
)

// callsFleet has two machines with calls. The service cart runs on the server.
type callsFleet struct {
	*pebble.Fleet
	server, worker *rentedMachine // They have the roles eds and upstream.
}

// TestLongServicesCallEachOtherByName follows rollcall init --calls from its refusals to the removal of the package. Each
// step builds on the ones before it.
func TestLongServicesCallEachOtherByName(t *testing.T) {
	harness.Parallel(t)
	nginx := harness.FetchCondaBinary(t, "nginx")
	f := newCallsFleet(t)

	f.refuseUnsuitableMachine()
	f.turnOnAndCallLaterService()
	f.runExample()
	f.callThroughProxies(nginx)
	f.replaceAndReloadUnderLoad()

	f.server.sh("systemctl stop rollcall-calls")
	f.connectNeighbours()
	f.letNeighboursInWithoutGuard()
	f.allowLinkLocalAddresses()
	f.restoreRemovedAddresses()
	f.allowInUFW()
	f.loseGuard()
	f.rebootWithoutServer()

	f.reportStoppedEnvoy()
	f.turnOffAndRemove()
}

func newCallsFleet(t *testing.T) callsFleet {
	t.Helper()
	for _, program := range []string{"caddy", "redis-server", "ufw"} {
		prereq.Program(t, program, program)
	}
	app := filepath.Join(t.TempDir(), "calls")
	harness.GoBuild(t, "e2e/testdata/calls", app)
	compose := harness.FetchCondaBinary(t, "docker-compose")
	example := must.Get(exec.CommandContext(t.Context(), "tar", "-C", callsExample, "-c", ".").Output())(t)

	server, worker := rentTwoMachines(t)
	for _, m := range []*rentedMachine{server, worker} {
		must.NoError(t, m.Write(harness.Context(t), "/root/calls", 0o755, harness.ReadFile(t, app)))
		must.Get(m.RunWithInput(harness.Context(t), example, "tar", "-xC", "/root"))(t)
		m.sh("mkdir -p /usr/local/lib/docker/cli-plugins; ln -sf " + compose + " /usr/local/lib/docker/cli-plugins/")
		m.sh("tar -c calls | docker import - my/calls; dpkg -i *.deb")
	}
	server.importProgram("caddy:2", "caddy", "")
	server.importProgram("redis:7", "redis-server", "")
	worker.importProgram("my/curl", "curl", "")
	worker.importProgram("python:3.15-slim", "python3", "--exclude='config-*' --exclude=sitecustomize.py /usr/lib/python3.*")

	f := callsFleet{server.fleet, server, worker}
	server.sh("rollcall init --ip 10.0.0.5 --domain example.org")
	f.joinWorker("--role upstream")
	return f
}

// importProgram makes an image from one of the machine's programs and further files, so that no registry is needed.
// The loader needs its cache to find a library outside the default directories.
func (m *rentedMachine) importProgram(image, program, files string) {
	m.sh(fmt.Sprintf("tar -ch /etc/ld.so.cache /usr/bin/%s $(ldd /usr/bin/%[1]s | grep -o '/[^ ]*') %s | docker import - %s", program, files, image))
}

func (f callsFleet) joinWorker(flags string) {
	invitation := strings.Fields(f.server.sh("rollcall invite --yes " + flags))
	f.worker.sh("rollcall join 10.0.0.5 " + invitation[len(invitation)-1])
}

func (m *rentedMachine) assertCallsAreOff() {
	m.fleet.T.Helper()
	const list = "(ip address; ip route; ss -Hltn; nft list tables; ls /etc/systemd/system/*.wants)"
	if left := m.sh(list + " | grep -E '169.254.80|table .* rollcall|rollcall-calls' || true"); left != "" {
		m.fleet.T.Errorf("calls should be off on %s, but it has:\n%s", m.host, left)
	}
}

// unsupportedRules gives the rules a chain that the kernel rejects, as it rejects an owned table before Linux 5.12.
const (
	unsupportedRules = `sed -i.good 's/type nat hook output/type nat hook forward/' /usr/lib/rollcall/calls.nft`
	restoreRules     = "mv /usr/lib/rollcall/calls.nft.good /usr/lib/rollcall/calls.nft"
)

func (f callsFleet) refuseUnsuitableMachine() {
	m := f.worker
	for _, c := range []struct{ prepare, undo, want string }{
		{"chmod -x /usr/libexec/rollcall/envoy", "chmod +x /usr/libexec/rollcall/envoy", "install the package rollcall-envoy"},
		{"mv /usr/sbin/nft .", "mv nft /usr/sbin", "install the package nftables"},
		{unsupportedRules, restoreRules, "Linux 5.12"},
		{"ip address add 169.254.80.81/32 dev eth0", "ip address del 169.254.80.81/32 dev eth0", "169.254.80.81, which is taken"},
	} {
		m.sh(c.prepare)
		m.refuses("rollcall init --calls", c.want, "Nothing was changed")
		m.sh(c.undo)
		m.assertCallsAreOff()
	}
	m.leavesUnchanged("rollcall init --calls --dry-run", "Would start rollcall-calls")
	m.sh("rollcall init; " + reinstall)
	m.assertCallsAreOff()
}

func (f callsFleet) turnOnAndCallLaterService() {
	page := func(prefix string) string { return docs.Command(f.T, docs.CallsPage, prefix) }
	machines := []*rentedMachine{f.server, f.worker}
	for _, m := range machines {
		m.mentions(page("rollcall init"), "Started rollcall-calls", "can call every service", "--add-host cart:169.254.80.80")
		m.sh(page("echo") + "; echo 169.254.80.80 pay >>/etc/hosts")
		m.mentions(page("curl")+" -si", "404 Not Found")
	}
	// Docker's rule for this published port must not take the calls.
	f.worker.sh(strings.Replace(page("docker run"), " -d ", " -d --name other -p 80:8080 ", 1))
	f.runReadme()
	f.server.sh(runCart)
	for _, m := range machines {
		m.awaitSuccess(callCart)
		m.mentions("curl -sS http://cart:8080/", "cart, hops=x.")
	}
	f.worker.mentions(callCartFromContainer, "cart, hops=x.")
	f.worker.sh("docker rm -f other")
	f.server.sh(`rollcall clients | tee clients
		grep -q '^envoy .* web-1 ' clients; grep -q '^calls .* web-1 ' clients; grep -q '^calls .* web-2 ' clients`)
}

// runReadme runs the README's example, and removes its container again.
func (f callsFleet) runReadme() {
	readme := func(prefix string) string { return docs.Command(f.T, docs.Readme, prefix) }
	f.server.sh("docker tag my/shop my/cart")
	f.worker.sh("docker tag my/curl curlimages/curl")

	cart := f.server.sh("docker run -d -p 10.0.0.5::8080 -l rollcall.service=cart -l rollcall.health=/healthz my/cart")
	f.worker.sh(readme("rollcall init --calls"))
	f.worker.awaitSuccess(readme("docker run --rm"))
	f.server.sh("rollcall stop " + cart + "; docker rm " + cart)
}

// callSite requests the example's site from the public Envoy.
const callSite = "curl -sSik -m 20 https://shop.example.org/"

func (f callsFleet) runExample() {
	blocks := docs.CodeBlocks(f.T, callsExample+"/README.md", "sh")
	f.server.sh(blocks[0])
	f.worker.sh(blocks[1])
	f.server.awaitSuccess(blocks[2])
	f.worker.awaitSuccess(callSite + " | grep '^visit 2'")
	f.worker.mentions(callSite+" -H 'Host: cart'", " 421")
	f.worker.mentions("curl -sSi -H 'Host: cart' http://10.0.0.5/", " 308")
	f.worker.sh("cd api; rollcall replace api --compose --settle 100ms")

	f.worker.sh("echo 'tcp: [169.254.80.81:6379=cache]' >>/etc/rollcall/calls/envoy.yaml; systemctl reload rollcall-calls")
	f.worker.awaitSuccess("redis-cli -h 169.254.80.81 ping | grep NOAUTH")

	// A database on an unguarded address is refused, and the running Envoy carries on.
	f.worker.sh("cd /etc/rollcall/calls; sed -i.good s/169.254.80.81/0.0.0.0/ envoy.yaml; ! systemctl reload rollcall-calls")
	f.worker.awaitSuccess("journalctl -u rollcall-calls | grep 'use 169.254.80.81:6379'")
	f.worker.sh("cd /etc/rollcall/calls; mv envoy.yaml.good envoy.yaml")
	f.worker.mentions(callSite, "visit 3")
}

func (f callsFleet) callThroughProxies(nginx string) {
	m := f.server
	write := func(path, text string) { must.NoError(f.T, m.Write(harness.Context(f.T), path, 0o644, []byte(text))) }
	write("/root/nginx.conf", "pid /run/nginx.pid; user root; events {} http { server { listen 127.0.0.1:8001;\n"+
		docs.CodeBlockWith(f.T, docs.CallsPage, "nginx", "proxy_pass")+"\n}}")
	write("/root/Caddyfile", ":8002 {\n"+docs.CodeBlockWith(f.T, docs.CallsPage, "caddyfile", "reverse_proxy")+"\n}")
	m.sh("systemd-run --unit proxy-nginx " + nginx + " -c /root/nginx.conf -g 'daemon off;'")
	m.sh("systemd-run --unit proxy-caddy caddy run --config /root/Caddyfile")
	m.awaitSuccess("for port in 8001 8002; do curl -sS -H 'Host: api' http://127.0.0.1:$port/ | grep ^cart; done")
	m.sh("systemctl stop 'proxy-*'")

	// Without its header_up line, the example's front end calls itself.
	m.sh("cd front; sed -i /header_up/d Caddyfile; rollcall replace front --compose --settle 100ms")
	f.worker.mentions(callSite, " 421", "this request is in a loop")
	m.awaitSuccess("curl -sS 'http://127.0.0.1:9911/stats?filter=cluster.front.upstream_rq_total' | grep ': 8$'")
}

const startCallers = `mkdir callers
cat >callers/compose.yaml <<END
services:
  caller:
    container_name: on-compose
    image: my/calls
    command: [/calls, call]
    extra_hosts: ["cart:169.254.80.80", "pay:169.254.80.80"]
END
docker compose --project-directory callers up -d
docker run -d --name on-bridge --add-host cart:169.254.80.80 --add-host pay:169.254.80.80 my/calls /calls call
systemd-run --unit on-host -p StandardOutput=file:/root/on-host.log /root/calls call`

func (f callsFleet) replaceAndReloadUnderLoad() {
	machines := []*rentedMachine{f.server, f.worker}
	for _, m := range machines {
		m.sh(startCallers)
	}
	for range 10 {
		f.server.sh("rollcall replace cart --settle 100ms -- " + runCart)
	}
	for _, m := range machines {
		m.mentions(reinstall, "systemctl reload rollcall-calls")
		m.mentions("rollcall init", "Nothing needed to be changed")
		m.mentions("rollcall init --calls", "Nothing needed to be changed")
		m.sh("systemctl reload rollcall-calls; systemctl reload rollcall-calls")
	}
	for _, m := range machines {
		m.sh("docker stop on-bridge on-compose; systemctl stop on-host")
		for _, printLog := range []string{"cat on-host.log", "docker logs on-bridge", "docker logs on-compose"} {
			log := m.sh(printLog)
			f.T.Logf("%s# %s\n%s", m.host, printLog, log)
			var total int
			if _, err := fmt.Sscanf(log, "0 of %d calls failed", &total); err != nil || total < 100 {
				f.T.Error("want at least 100 calls, and no failure")
			}
		}
	}
}

func (f callsFleet) rebootWithoutServer() {
	m := f.worker
	f.server.sh("systemctl stop rollcall-eds")
	m.sh(callCart)
	// Unlike a real machine's network, the namespace outlives the reboot.
	m.sh("ip address flush dev lo to 169.254.80.80/31; nft flush ruleset; systemctl enable nftables")
	must.NoError(f.T, m.Reboot(harness.Context(f.T)))
	m.awaitSuccess("docker ps | grep api; systemctl is-active rollcall-calls")
	m.mentions(callCart+" || echo exit code $?", "exit code 7") // The connection is refused.
	f.server.sh("systemctl start rollcall-eds")
	m.awaitSuccess(callCartFromContainer)
	f.assertNeighboursAreDropped("after a reboot")
}

// reportStoppedEnvoy checks the server's Envoy for calls, which was stopped before the EDS server last started.
func (f callsFleet) reportStoppedEnvoy() {
	f.server.awaitSuccess("rollcall clients | grep '^envoy .* web-1 '; rollcall status | grep 'Envoy calls on web-1 .* is down'")
	f.server.mentions("rollcall status || true", "docs/alerts.md#rollcallcallsdown", "journalctl -u 'rollcall-calls*'")
}

func (f callsFleet) turnOffAndRemove() {
	// The test machines set these variables, which would be further requests to init.
	const turnOff = "unset ROLLCALL_ACME_DIRECTORY ROLLCALL_ACME_CA; rollcall init --calls=false"
	f.server.sh("systemctl disable --now rollcall-envoy")
	f.server.leavesUnchanged(turnOff+" --dry-run", "Would turn off rollcall-calls")
	f.server.mentions(turnOff, "Turned off rollcall-calls")
	f.server.mentions("systemctl is-enabled rollcall-envoy || true", "disabled")
	f.server.assertCallsAreOff()
	f.server.awaitSuccess("! rollcall status | grep 'Envoy calls on web-1'")
	f.server.leavesUnchanged(turnOff, "Nothing needed to be changed")

	m := f.worker
	m.sh("dpkg --remove rollcall")
	m.assertCallsAreOff()

	m.sh("dpkg --purge rollcall; " + reinstall)
	f.joinWorker("--role envoy --https")
	m.mentions("rollcall init --calls", "Started rollcall-envoy", "Started rollcall-calls")
	m.sh(callCartFromContainer)

	f.server.sh("systemctl stop rollcall-eds")
	m.mentions(turnOff, "Turned off rollcall-calls")
	m.assertCallsAreOff()
}
