package install

import (
	"strings"
	"testing"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
)

// activatedServer is an HTTP server that takes its socket from systemd.
const activatedServer = `import http.server, os, socket
assert os.environ["LISTEN_PID"] == str(os.getpid())
server = http.server.ThreadingHTTPServer(("", 0), http.server.SimpleHTTPRequestHandler, bind_and_activate=False)
server.socket = socket.socket(fileno=3)
server.serve_forever()
`

func TestReleaseExistingUnitsAndSystemdsUsualCommandsDoNoHarm(t *testing.T) {
	harness.Parallel(t)
	envoyDeb(t) // Other tests wait while this one has a machine, so everything is built first.
	m, sh := bootEmptyMachine(t)
	copyPackages(t, m, "/root")
	sh(`dpkg -i rollcall_*.deb rollcall-envoy_*.deb; systemctl start rollcall-eds rollcall-envoy
mkdir -p /srv; cat >/srv/app.py <<'END'
` + activatedServer + `END
cd /etc/systemd/system
printf '[Socket]\nListenStream=127.0.0.1:9000\n' >web.socket
printf '[Service]\nExecStart=/usr/bin/rollcall run --service web --port 9000 -- python3 /srv/app.py\n' >web.service
systemctl daemon-reload; systemctl start web.socket web`)
	const request = "curl -sf -o /dev/null -H 'host: web' 127.0.0.1:10000"
	await := func(condition string) { sh("until " + condition + "; do sleep 0.2; done") }

	await(request)

	failed := sh(`(sleep 0.3; systemctl kill -s HUP rollcall-envoy) &
		until journalctl -u rollcall-envoy | grep -q 'has taken over'; do
			for i in $(seq 20); do ` + request + ` || echo failed; done
		done`)
	if n := strings.Count(failed, "failed"); n > 0 {
		t.Errorf("SIGHUP has cost %d requests", n)
	}
	for _, unit := range []string{"rollcall-envoy", "rollcall-calls", "rollcall@web"} {
		harness.AssertContains(t, sh("systemctl show -p OOMPolicy "+unit), "OOMPolicy=continue")
	}

	sh("systemctl restart web")
	await("rollcall status | tr -s ' \n' ' ' | grep -q 'KillMode=mixed to the .Service. section of web.service'")
	harness.AssertContains(t, sh("journalctl -u web"), "KillMode=mixed")
	sh("echo KillMode=mixed >>/etc/systemd/system/web.service; systemctl daemon-reload")
	await(request)
	sh("systemctl restart web")
	await("! rollcall status | grep -q KillMode")
}
