package install

import (
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/internal/testutil/prereq"
)

// Each Envoy sends the new container one request per second, which is too little for one EDS server to judge by itself.
func TestReleaseReplaceJudgesAReleaseByTheRequestsOfBothMachines(t *testing.T) {
	harness.Parallel(t)
	prereq.Program(t, "systemctl", "systemd")
	prereq.Program(t, "iptables", "iptables")
	prereq.Program(t, "prometheus", "prometheus")
	app := filepath.Join(t.TempDir(), "release")
	harness.GoBuild(t, "e2e/testdata/release", app)
	p := newProductionFleet(t, app)
	p.onBothMachines(`tar -c release | docker import -c 'ENTRYPOINT ["/release", "flaky"]' -c "EXPOSE 8080" - my/shop:flaky`)
	p.onBothMachines("systemctl restart rollcall-envoy") // The first machine's Envoy now knows both servers too.
	var callers []*outsideCaller
	for _, address := range []string{publicWeb1, publicWeb2} {
		callers = append(callers, p.startCaller(siteAt{"shop", address}, callPattern{[]string{"/"}, time.Second / 3, 20 * time.Second}))
	}

	replace := func(m *rentedMachine, image string, wanted ...string) {
		t.Helper()
		command := strings.NewReplacer(p.web1.host, m.host, "my/shop:2", image).Replace(p.pageCommand("rollcall replace"))
		began := time.Now()
		m.mentions(command+" && echo accepted || echo exit code $?", wanted...)
		t.Logf("the update to %s ended after %s", image, time.Since(began).Round(time.Second))
	}
	for _, m := range []*rentedMachine{p.web1, p.web2, p.web1, p.web2, p.web1} {
		replace(m, "my/shop:flaky", "requests failed (other endpoints", "not replaced, and still running", "exit code 1")
		rejected := time.Now()
		replace(m, "my/shop:2", "accepted")
		for _, caller := range callers {
			if tally := caller.tallySince(rejected); tally.failed > 0 || tally.succeeded == 0 {
				t.Errorf("during the update to the good release, %v", tally)
			}
		}
	}
}
