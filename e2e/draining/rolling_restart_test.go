package draining

import (
	"fmt"
	"strings"
	"testing"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/e2e/harness/systemd"
	"github.com/rollcall-fleet/rollcall/envoy"
	"github.com/rollcall-fleet/rollcall/internal/testutil/prereq"
)

// The fleet has no Envoy, so no EDS server ever confirms that an instance is in service.
func TestRollingRestartStopsAtAnInstanceThatIsNotAccepted(t *testing.T) {
	harness.Parallel(t)
	prereq.Program(t, "nft", "nftables")
	h := systemd.NewHost(t, true)
	h.WriteFile("/etc/rollcall/eds.yaml", 0o644, []byte("http: 127.0.0.1:8080\ngossip: 10.0.0.5:7946\ninsecure: true\ndata-dir: /var/lib/rollcall\n"))
	for i := 1; i <= 2; i++ {
		h.WriteFile(fmt.Sprintf("/etc/rollcall/web%d.yaml", i), 0o644, fmt.Appendf(nil,
			"service: shop\nport: 900%d\nhealth: /\ninsecure: true\naddress: 10.0.0.5\njoin: 10.0.0.5\ngossip: 10.0.0.5:795%[1]d\n"+
				"drain-timeout: 1s\nprogram: [python3, -m, http.server, 900%[1]d]\n", i))
	}
	h.WriteFile("/etc/systemd/system/other.service", 0o644, []byte("[Service]\nExecStart=/bin/sleep infinity\n"))
	h.Sh(`ip link set lo up; ip address add 10.0.0.5/32 dev lo; systemctl daemon-reload
systemctl start rollcall-eds other; systemctl start rollcall@web1 rollcall@web2`)
	h.StartTwinUnit("--insecure")
	h.AwaitInService("shop", 2)

	h.Sh("rollcall drain shop 10.0.0.5:9001")
	if said := h.Sh("rollcall rolling-restart other 'rollcall@web*'"); strings.Count(said, "started after") != 3 {
		t.Errorf("it did not restart a foreign unit, a drained instance and an unused one:\n%s", said)
	}

	second := h.Property("rollcall@web2", "MainPID")
	assertStopsAtFirst := func(reason string) {
		t.Helper()
		said := h.Sh("rollcall rolling-restart 'rollcall@web*' 2>&1 || echo code $?")
		for _, want := range []string{"rollcall@web1.service failed", reason, "Not restarted: rollcall@web2.service", "code 1"} {
			if !strings.Contains(said, want) {
				t.Errorf("it does not say %q:\n%s", want, said)
			}
		}
		if pid := h.Property("rollcall@web2", "MainPID"); pid != second {
			t.Fatal("the second instance was restarted")
		}
		if state := h.Property("rollcall@web1", "ActiveState"); state != "active" {
			t.Errorf("the first instance is %s, but must still count as started", state)
		}
	}
	h.Sh("nft 'table inet test { chain in { type filter hook input priority 0; udp dport 7951 drop; }; }'")
	assertStopsAtFirst("an EDS server refuses the endpoint")

	// Now the instance can join the pool, but not even the rejection reaches it.
	h.Sh("nft add rule inet test in tcp dport 7951 drop; echo 'ready-timeout: 2s' >>/etc/rollcall/web1.yaml")
	assertStopsAtFirst("it runs, but does not serve yet")
}

func TestRollingRestartSaysWhatASplitMeansForAnInstance(t *testing.T) {
	harness.Parallel(t)
	h := systemd.NewHost(t, true)
	h.WriteFile("/etc/rollcall/eds.yaml", 0o644, []byte("http: 127.0.0.1:8080\ngossip: 10.0.0.5:7946\ninsecure: true\ndata-dir: /var/lib/rollcall\n"))
	for i := 1; i <= 2; i++ {
		h.WriteFile(fmt.Sprintf("/etc/rollcall/web%d.yaml", i), 0o644, fmt.Appendf(nil,
			"service: shop\nport: 900%d\nhealth: /\ninsecure: true\naddress: 10.0.0.5\njoin: 10.0.0.5\ngossip: 10.0.0.5:795%[1]d\n"+
				"drain-timeout: 1s\nprogram: [python3, -m, http.server, 900%[1]d]\n", i))
	}
	h.Sh(`ip link set lo up; ip address add 10.0.0.5/32 dev lo; systemctl daemon-reload
systemctl start rollcall-eds; systemctl start rollcall@web1 rollcall@web2`)
	h.StartTwinUnit("--insecure")
	h.AwaitInService("shop", 2)

	// The second instance becomes the last of its group only while the command runs.
	h.Sh("rollcall split shop version=2:0% rest:; echo 'tag: version=2' | tee -a /etc/rollcall/web1.yaml /etc/rollcall/web2.yaml")
	said := h.Sh("rollcall rolling-restart 'rollcall@web*' 2>&1")
	harness.AssertContains(t, said, "warning: rollcall@web2.service: 100 % of the requests to shop would fail without it",
		"2 of 2: rollcall@web2.service started after")
	if strings.Count(said, "warning") != 1 {
		t.Errorf("want a warning only about the second instance:\n%s", said)
	}

	h.Sh(`printf 'ready: serving\nready-timeout: 8s\n' >>/etc/rollcall/web1.yaml`)
	harness.AssertContains(t, h.Sh("rollcall rolling-restart rollcall@web1 2>&1 || true"),
		"does not serve yet: the service's split keeps it out: version=2 gets 0 % of the requests")
}

// The release passes its health check. Its requests fail once the file /etc/rollcall/broken exists at its start.
func TestReleaseRollingRestartStopsAtTheFirstInstanceWhoseRequestsFail(t *testing.T) {
	harness.Parallel(t)
	h := systemd.NewHost(t, true)
	h.WriteFile("/etc/rollcall/eds.yaml", 0o644, []byte("http: 127.0.0.1:8080\ngossip: 10.0.0.5:7946\ninsecure: true\ndata-dir: /var/lib/rollcall\n"))
	h.WriteFile("/usr/bin/envoy", 0o755, harness.ReadFile(t, must.Get(envoy.Find(""))(t)))
	h.WriteFile("/etc/rollcall/app.py", 0o644, []byte(`import http.server, os, sys
is_broken = os.path.exists("/etc/rollcall/broken")
class Handler(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        self.send_response_only(500 if is_broken and self.path != "/healthz" else 200)
        self.end_headers()
http.server.ThreadingHTTPServer(("", int(sys.argv[1])), Handler).serve_forever()
`))
	for i := 1; i <= 2; i++ {
		h.WriteFile(fmt.Sprintf("/etc/rollcall/web%d.yaml", i), 0o644, fmt.Appendf(nil,
			"service: shop\nport: 900%d\nhealth: /healthz\ninsecure: true\naddress: 10.0.0.5\njoin: 10.0.0.5\ngossip: 10.0.0.5:795%[1]d\n"+
				"drain-timeout: 1s\nprogram: [python3, /etc/rollcall/app.py, 900%[1]d]\n", i))
	}
	h.Sh(`ip link set lo up; ip address add 10.0.0.5/32 dev lo; systemctl daemon-reload
systemctl start rollcall-eds; systemctl start rollcall@web1 rollcall@web2
systemd-run --unit proxy --setenv HOME=/tmp rollcall envoy run --service shop --listen 127.0.0.1:10000
systemd-run --unit caller sh -c "while sleep 0.1; do curl -s -o /dev/null 127.0.0.1:10000; done"`)
	h.AwaitInService("shop", 2)
	h.Sh("curl -fs --retry 50 --retry-delay 1 --retry-all-errors 127.0.0.1:10000")
	restart := func(args string) string {
		t.Helper()
		script := "rollcall rolling-restart " + args + " 2>&1 || echo code $?"
		said := must.Get(h.Machine.Run(harness.ContextFor(t, 3*harness.Timeout), "sh", "-c", script))(t)
		t.Log(said)
		return said
	}
	harness.AssertContains(t, restart("rollcall-eds 'rollcall@web*'"), "it has no endpoint", "10.0.0.5:9002: 0 of")

	second := h.Property("rollcall@web2", "MainPID")
	h.WriteFile("/etc/rollcall/broken", 0o644, nil)
	harness.AssertContains(t, restart("'rollcall@web*'"),
		"passes its health check, but", "Not restarted: rollcall@web2.service", "--ignore-failing-requests", "code 1")
	if pid := h.Property("rollcall@web2", "MainPID"); pid != second {
		t.Fatal("the second instance was restarted")
	}
	harness.AssertContains(t, restart("--ignore-failing-requests 'rollcall@web*'"), "2 of 2: rollcall@web2.service started")
	harness.AssertContains(t, restart("--server 127.0.0.1:1 'rollcall@web*'"), "were not checked", "2 of 2: rollcall@web2.service started")
}
