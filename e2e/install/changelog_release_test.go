package install

import (
	"fmt"
	"path/filepath"
	"testing"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/docs"
)

const changelog = "CHANGELOG.md"

// siteFunctions defines the shell functions with which the tests set up and change their machine:
//
//	container NAME SERVICE FLAG...   starts a container
//	flags NODE N                     prints the flags of an Envoy that listens on the port 10000 + N
//	own_envoy NODE                   starts or restarts an Envoy with the bootstrap NODE.yaml
const siteFunctions = `
container() { name=$1 service=$2; shift 2; docker run -d --name $name -p 10.0.0.5::8080 -l rollcall.service=$service "$@" my/shop:1; }
flags() { echo --node-id $1 --listen 127.0.0.1:$((10000 + $2)) --admin 127.0.0.1:$((9920 + $2)); }
own_envoy() {
	systemctl stop $1 || true
	systemd-run --collect -u $1 /usr/libexec/rollcall/envoy --disable-hot-restart --concurrency 1 -c /root/$1.yaml
}
`

// affectedSite has one setup for each of the changelog's numbered steps and their rows.
const affectedSite = `dpkg -i old/*.deb
echo 'tcp: [169.254.80.81:8080=dash, 169.254.80.81:8081=pool, 169.254.80.81:8082=web]' >>/etc/rollcall/calls/envoy.yaml
rollcall init --ip 10.0.0.5 --calls
echo 'listen: ":10000"' >>/etc/rollcall/envoy.yaml; systemctl reload rollcall-envoy
for name in shop gate dash pool web; do container $name $name; done
container admin admin -l rollcall.internal=true
container uploads uploads -v /srv/uploads:/uploads
container h2 h2 -l rollcall.protocol=http1h2
for name in one two; do container $name '' -l com.docker.compose.project=$name -l com.docker.compose.service=api; done
install release /usr/local/bin
systemd-run -u program -E PORT=9100 /usr/local/bin/release 1
docker run -d --name stand-in --network host -l rollcall.service=program -l rollcall.port=9100 -e PORT=9101 my/shop:1
echo '{service: unit, port: 9200, stop-timeout: 3s, program: [env, PORT=9200, /usr/local/bin/release, "1"]}' >/etc/rollcall/unit.yaml
systemctl start rollcall@unit
rollcall set dash --forward-auth gate/check --ahead
systemd-run --collect -u fixed rollcall envoy run $(flags fixed 1) --service dash
systemd-run --collect -u several rollcall envoy run $(flags several 2) --service shop,gate
rollcall envoy bootstrap $(flags checking 3) --service dash >checking.yaml
rollcall envoy bootstrap $(flags edge 4) --service admin >edge.yaml
rollcall envoy bootstrap $(flags public 5) --dynamic >public.yaml
sed -i 's/^      panic_threshold: 0/&\n      public: true/' edge.yaml public.yaml
for name in checking edge public; do own_envoy $name; done`

// siteCall is a request to one of the site's Envoys.
type siteCall struct{ address, host string }

var (
	callByName          = siteCall{"127.0.0.1:10000", "shop"}
	callFixedEnvoy      = siteCall{"127.0.0.1:10001", "dash"}
	callUnlistedHost    = siteCall{"127.0.0.1:10002", "www.example.org"}
	callCheckingEnvoy   = siteCall{"127.0.0.1:10003", "dash"}
	callInternalAtEdge  = siteCall{"127.0.0.1:10004", "admin"}
	callPublicBootstrap = siteCall{"127.0.0.1:10005", "shop"}
	callForwardedLogin  = siteCall{"169.254.80.81:8080", "dash"}
	callPool            = siteCall{"169.254.80.81:8081", "pool"}
)

func callService(name string) siteCall { return siteCall{"169.254.80.80", name} }

// oldSite is a machine that has affectedSite with the last release.
type oldSite struct{ *rentedMachine }

func newOldSite(t *testing.T) oldSite {
	oldPackages := []string{lastReleaseDeb(t), lastReleaseEnvoyDeb(t, filepath.Dir(harness.LastRelease(t)))}
	s := oldSite{rentOneMachine(t, "e2e/testdata/release")}
	for _, deb := range oldPackages {
		copyToMachine(t, s.Machine, "/root/old", deb)
	}
	s.change(affectedSite)
	s.awaitStatus(200, callByName, callFixedEnvoy, callUnlistedHost, callCheckingEnvoy, callInternalAtEdge, callPublicBootstrap,
		callForwardedLogin, callPool, callService("program"), callService("uploads"))
	s.awaitServed("api", 2)
	return s
}

func (s oldSite) change(lines string) { s.sh(siteFunctions + lines) }

// command returns the changelog's first command that begins with prefix.
func (s oldSite) command(prefix string) string {
	return docs.CommandsStarting(s.fleet.T, changelog, prefix)[0]
}

// awaitStatus waits until each call gets the status. Zero stands for no response.
func (s oldSite) awaitStatus(want int, calls ...siteCall) {
	s.fleet.T.Helper()
	for _, c := range calls {
		s.awaitSuccess(fmt.Sprintf("curl -s -m 5 -w ' %%{http_code}' -H 'Host: %s' http://%s/ | tee /dev/stderr | grep ' %03d$'",
			c.host, c.address, want))
	}
}

func (s oldSite) awaitServed(service string, want int) {
	s.fleet.T.Helper()
	s.awaitSuccess(fmt.Sprintf("rollcall services | tee /dev/stderr | grep -E '^%s +[a-z]+ +%d of'", service, want))
}

// awaitFindings waits until the status has a line that matches each regular expression.
func (s oldSite) awaitFindings(patterns ...string) {
	s.fleet.T.Helper()
	for _, pattern := range patterns {
		s.awaitSuccess("rollcall status | tee /dev/stderr | grep -e '" + pattern + "'")
	}
}

// installPackages fails if dpkg would ask about an edited file.
func (s oldSite) installPackages() { s.sh("dpkg --refuse-confold --refuse-confdef -i *.deb") }

func (s oldSite) restartServerAndAgent() {
	s.sh(s.command("systemctl restart rollcall-eds"))
	s.sh(s.command("rollcall rolling-restart"))
}

func (s oldSite) reloadEnvoys() {
	s.sh(s.command("systemctl reload") + "; systemctl restart several")
}

const replaceUploads = "rollcall replace uploads --settle 1s %s -- " +
	"docker run -d -p 10.0.0.5::8080 -l rollcall.service=uploads -v /srv/uploads:/uploads my/shop:2"

func TestReleaseChangelogIsEnoughToUpgrade(t *testing.T) {
	harness.Parallel(t)
	s := newOldSite(t)

	// The last release runs every command that finds an affected setup.
	s.mentions(s.command("rollcall routes"), "dash", "admin")
	s.awaitFindings("Envoy fixed .* serves dash without a login", "Envoy calls .* serves dash without a login",
		"Envoy checking .* serves dash without a login", "Envoy edge .* may expose internal services")
	s.mentions(s.command("rollcall clients"), "gate,shop")
	s.mentions(s.command("docker ps --filter label=rollcall.service= "), "api in one", "api in two")
	s.mentions(s.command("docker ps --filter label=rollcall.service --filter"), "stand-in")
	s.mentions(s.command("rollcall agent --check"), "h2")
	s.mentions(s.command("grep -E '^(listen"), ":10000")
	s.mentions(s.command("grep -A9"), "8081=pool")
	s.mentions(s.command("docker ps --filter label=rollcall.service --no-trunc"), "uploads: /srv/uploads")
	s.mentions("cd /etc/rollcall; "+s.command("grep -rniE"), "stop-timeout")

	// These are steps 1 to 3. The internal service and the forwarded one are called through the Envoy for calls from now on.
	s.change(`systemctl stop fixed edge; systemd-run --collect -u fixed rollcall envoy run $(flags fixed 1) --dynamic
sed -i 's/169.254.80.81:8080=dash, //' /etc/rollcall/calls/envoy.yaml; systemctl reload rollcall-calls
sed -i 's/public: true/public: false/' public.yaml; own_envoy public
docker rm -f one two stand-in h2
for name in one two; do container $name $name-api -l com.docker.compose.project=$name -l com.docker.compose.service=api; done
container h2 h2 -l rollcall.protocol=h2
systemd-run -u register rollcall register --service program --address 10.0.0.5:9100`)

	s.installPackages()
	check := s.command("rollcall envoy run --config") + " 2>&1"
	s.mentions(check, "outsiders may reach")
	s.sh("echo '" + docs.CodeBlockWith(t, changelog, "yaml", "private") + "' >>/etc/rollcall/envoy.yaml")
	s.sh(check + " >checked; ! grep outsiders checked")
	s.restartServerAndAgent()
	s.change("sed -i 's|service_name: dash|&/login|' checking.yaml; own_envoy checking")
	s.reloadEnvoys()

	// These are steps 8 and 9. The pins show that the steps were needed.
	s.awaitSuccess("rollcall overrides | grep -c 'first copy' | grep -x 2")
	s.change(`rollcall set pool --protocol tcp-pool; rollcall set web --protocol http1
container pool-2 pool; container web-2 web`)
	s.sh(fmt.Sprintf(replaceUploads, "--allow-mount /uploads"))

	s.awaitStatus(200, callByName, callFixedEnvoy, siteCall{callUnlistedHost.address, "shop"}, callCheckingEnvoy,
		callPublicBootstrap, callPool)
	for _, name := range []string{"dash", "admin", "one-api", "two-api", "program", "unit", "web", "uploads"} {
		s.awaitStatus(200, callService(name))
	}
	for service, copies := range map[string]int{"h2": 1, "pool": 2, "web": 2} {
		s.awaitServed(service, copies)
	}
	s.awaitSuccess(`curl -sSf -m 5 http://$(rollcall services | sed -n 's/.*call it at \([0-9.]*\).*/\1/p'):8080/`)
	s.mentions("curl -sS -X POST --unix-socket /run/rollcall-envoy/reload.admin http://localhost/reset_counters", "OK")

	// The bootstrap of this Envoy stands for one with its own listener, and has none of the filters for logins.
	s.sh("systemctl stop public")
	s.awaitSuccess("rollcall status")
}

func TestReleaseSkippedStepsOfTheChangelogFailClosedAndAreNamed(t *testing.T) {
	harness.Parallel(t)
	s := newOldSite(t)
	s.installPackages()
	s.restartServerAndAgent()
	s.reloadEnvoys()

	s.awaitStatus(503, callFixedEnvoy, callCheckingEnvoy, callInternalAtEdge)
	s.awaitStatus(0, callForwardedLogin)
	s.awaitFindings("Envoy fixed .* no endpoints of dash.*--dynamic", "Envoy checking .* no endpoints of dash.*SERVICE/login",
		"Envoy calls .* no endpoints of dash.*remove that --tcp entry", "Envoy edge .* no endpoints of admin.*not public")

	s.awaitStatus(404, callPublicBootstrap, callUnlistedHost, callByName)
	s.mentions("curl -sS -H 'Host: www.example.org' http://"+callUnlistedHost.address, "several names in --service")
	s.mentions("journalctl -u rollcall-envoy", "pass --private")

	s.awaitServed("api", 1)
	s.awaitStatus(503, callService("program"), callService("h2"))
	s.awaitFindings("write `rollcall.service: .*-api`", "stand-in .* another program has port 9100", "http1h2.*want http1, h2")

	s.awaitSuccess("rollcall overrides | grep 'pool .* first copy'")
	s.change("container pool-2 pool")
	s.awaitFindings("the second copy pool-2@web-1 gets no connections.*\\(tcp-pool\\|rollcallsecondcopy\\)")
	s.awaitServed("pool", 1)
	s.mentions(fmt.Sprintf(replaceUploads, "")+" || echo exit code $?", "--allow-mount /uploads", "exit code 2")
	s.mentions("curl -sSi -X POST http://127.0.0.1:9901/reset_counters", "403", "--unix-socket /run/rollcall-envoy/reload.admin")

	// A container whose registration has ended returns once it has its port.
	s.sh("systemctl stop program; docker exec -d -e PORT=9100 stand-in /release 1")
	s.awaitStatus(200, callService("program"))
}
