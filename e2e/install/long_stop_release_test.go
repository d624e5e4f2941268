package install

import (
	"fmt"
	"path/filepath"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/binaries"
	"github.com/rollcall-fleet/rollcall/e2e/harness/docs"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/e2e/harness/systemd"
)

// Only rollcall's clock can be shifted. Envoy accepts the server's certificate only at the real time, so the site is
// set up in the past, and serves in the present.
func TestReleaseOnlyMachineServesAgainAfter100DaysOffAndAfterAWrongClock(t *testing.T) {
	harness.Parallel(t)
	withClock := filepath.Dir(must.Get(harness.Fixtures.RollcallWithClock(t.Context()))(t))
	m := rentOneMachine(t, "e2e/testdata/release")
	m.sh(docs.Command(t, docs.Readme, "apt install"))
	for _, name := range []string{"rollcall", "rollcall-eds"} {
		must.NoError(t, m.Write(harness.Context(t), "/usr/bin/"+name, 0o755, harness.ReadFile(t, filepath.Join(withClock, name))))
	}
	const shifted = binaries.ClockVariable + "=/run/clock "
	m.sh(`cd /etc/systemd/system; mkdir rollcall-.service.d
printf '[Service]\nType=oneshot\nRemainAfterExit=yes\nExecStart=/usr/bin/install -m 644 /etc/clock /run/clock\n' >clock.service
printf '[Unit]\nWants=clock.service\nAfter=clock.service\n[Service]\nEnvironment=` + shifted + `\n' >rollcall-.service.d/clock.conf
systemctl daemon-reload`)
	setNextClock := func(days int) { m.sh(fmt.Sprintf("echo -n %+d >/etc/clock", days*86400)) }
	bootWithClock := func(days int) {
		setNextClock(days)
		systemd.ShutDown(t, m.Machine)
		must.NoError(t, m.Reboot(harness.ContextFor(t, 3*harness.Timeout)))
	}

	// The test ends init once the units run, because it would wait in vain for Envoy to connect.
	setNextClock(-100)
	m.sh(`systemctl start clock
` + shifted + `rollcall init --domain example.org >init.log 2>&1 &
until systemctl --quiet is-active rollcall-envoy && systemctl --quiet is-active rollcall-agent; do kill -0 $!; sleep 0.2; done
kill $! || true`)
	m.sh("docker run -d --name shop --restart unless-stopped -p 127.0.0.1::8080 -l rollcall.service=shop " +
		"-l rollcall.route=shop.example.org my/shop")
	m.awaitSuccess(shifted + "rollcall hosts shop | grep ' up .* yes '")
	m.mentions("rollcall machines || true", "certificate expired on") // This command has the real time.
	m.sh("echo renamed >/etc/hostname")
	const identity = "cd /etc/rollcall/machine; cat machine.yaml addresses.json; sha256sum machine-key.pem"
	before := m.sh(identity)
	assertRecovers := func() {
		t.Helper()
		t.Log("the site was back", m.awaitSite(1, time.Now()), "after the boot")
		m.awaitSuccess("rollcall join && rollcall status")
		m.mentions("rollcall hosts shop -o json", `"machine": "web-1"`)
		if after := m.sh(identity); after != before {
			t.Errorf("the machine has changed from\n%s\nto\n%s", before, after)
		}
	}

	bootWithClock(0)
	assertRecovers()

	// On a server that has replaced the first one, root has joined, and the server's user cannot take the lock.
	m.sh("chown root /etc/rollcall/machine/.lock")
	bootWithClock(40)
	m.awaitSuccess(shifted + "rollcall join; rollcall machines 2>&1 | grep 'not valid before'")
	bootWithClock(0)
	assertRecovers()
	m.sh("systemctl start rollcall-renew") // It has no capabilities, and must read a certificate of the server's user.
}
