package install

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/e2e/harness/systemd"
	"github.com/rollcall-fleet/rollcall/internal/testutil/prereq"
)

// rebootedFleet has a copy of shop on each of two machines. The application exits at once on SIGTERM.
type rebootedFleet struct{ *loadedFleet }

func TestReleaseRebootLosesNoRequestAtTheOtherMachine(t *testing.T) {
	harness.Parallel(t)
	f := newRebootedFleet(t)
	web1, web2 := f.web1, f.web2

	// So far web-1 is a fleet of one machine, whose only EDS server shuts down too.
	began := time.Now()
	f.turnOff(web1)
	f.turnOn(web1)
	f.awaitSite(web1)
	f.assertRebootIsRecorded(web1, began)
	f.joinWeb2()

	const readHistory = "rollcall history shop --server $HOST | grep 'its machine is'"
	before := f.read(web1, readHistory)
	f.withoutFailures("restart and reinstall the agent", web1, func() {
		web2.sh("systemctl restart rollcall-agent; dpkg -i rollcall_*.deb; systemctl stop rollcall-agent")
		f.awaitBothEndpoints("shop")
		web2.sh("systemctl start rollcall-agent")
		f.awaitAllIsWell()
	})
	if history := f.read(web1, readHistory); history != before {
		t.Errorf("no machine has shut down, but the history changed from:\n%s\nto:\n%s", before, history)
	}

	f.assertCleanReboot("Docker with the cgroup driver cgroupfs", web1, web2)
	f.assertCleanReboot("Docker with the cgroup driver systemd", web2, web1)
	f.assertAbsenceIsReported()

	// The agent waits longest if it has no EDS server and a connection stays open.
	f.onBothMachines("systemctl stop rollcall-eds")
	stream := must.Get(f.Dialer(web2.host)(t.Context(), "tcp", web1.sh("docker port $(docker ps -q) 8080")))(t)
	defer stream.Close()
	f.turnOff(web1)
	f.turnOn(web1)
	harness.AssertContains(t, f.lastStopOfAgent(web1), "out_of_service=false finished=false")
	if later := web1.sh("systemctl show -p Before rollcall-envoy"); strings.Contains(later, "rollcall-agent") {
		t.Errorf("the machine's own Envoy would stop only after the agent: %s", later)
	}
}

func newRebootedFleet(t *testing.T) rebootedFleet {
	prereq.Program(t, "iptables", "iptables")
	prereq.Program(t, "dbus-daemon", "dbus")
	app := filepath.Join(t.TempDir(), "release")
	harness.GoBuild(t, "e2e/testdata/release", app)
	envoyDeb(t) // Other tests wait while this one has its machines, so everything is built first.
	systemd.Reserve(t)
	f := rebootedFleet{&loadedFleet{productionFleet: rentProductionMachines(t, app)}}
	f.web2.sh("sed -i s/cgroupdriver=cgroupfs/cgroupdriver=systemd/ /etc/systemd/system/docker.service")
	// As with Docker's own unit, a shutdown must leave it to dockerd to stop the containers.
	f.onBothMachines(`sed -i '/^Delegate=/a KillMode=process' /etc/systemd/system/docker.service
mkdir /etc/systemd/system/rollcall-agent.service.d
printf '` + agentStopLog + `' >/etc/systemd/system/rollcall-agent.service.d/log.conf
systemctl daemon-reload; systemctl restart docker`)
	f.onBothMachines(f.pageCommand("apt install"))
	f.web1.sh(f.pageCommand("rollcall init --ip"))
	f.setDNS("shop", publicWeb1)
	f.web1.sh(f.pageCommand("rollcall route set"))
	f.web1.sh(f.pageCommand("docker run"))
	f.awaitSite(f.web1)
	return f
}

func (f rebootedFleet) joinWeb2() {
	invitation := strings.Fields(f.web1.sh(f.pageCommand("rollcall invite") + " --yes"))
	f.web2.sh(strings.Replace(f.pageCommand("rollcall join"), "TOKEN", invitation[len(invitation)-1], 1))
	f.web2.sh("rollcall init")
	f.setDNS("shop", publicWeb1, publicWeb2)
	f.web2.sh(strings.ReplaceAll(f.pageCommand("docker run"), f.web1.host, f.web2.host))
	f.awaitBothEndpoints("shop")
}

// agentStopLog keeps the agent's log and systemd's verdict on each stop in a file, because a reboot loses the journal.
const agentStopLog = `[Service]
StandardOutput=append:/var/log/agent.log
ExecStopPost=/bin/echo result=${SERVICE_RESULT}
`

// lastStopOfAgent returns what the agent logged about the last shutdown, and checks that it exited within its unit's 15 s.
func (f rebootedFleet) lastStopOfAgent(m *rentedMachine) string {
	f.T.Helper()
	m.mentions("systemctl show -p TimeoutStopUSec rollcall-agent", "=15s")
	lines := m.mentions("grep -e 'is shutting down' -e ^result= /var/log/agent.log | tail -n 2", "took=", "result=success")
	f.logf("%s", lines)
	return lines
}

func (f rebootedFleet) turnOff(m *rentedMachine) {
	began := time.Now()
	systemd.ShutDown(f.T, m.Machine)
	f.logf("%s has shut down in %v", m.host, time.Since(began).Round(time.Millisecond))
	must.NoError(f.T, f.Network.Cut(f.T.Context(), f.Index[m.host], true))
	// Unlike a real machine's network, the namespace outlives the reboot.
	f.Script(m.host, "nft flush ruleset; ip link delete docker0")
}

func (f rebootedFleet) turnOn(m *rentedMachine) {
	must.NoError(f.T, f.Network.Cut(f.T.Context(), f.Index[m.host], false))
	must.NoError(f.T, m.Reboot(harness.ContextFor(f.T, 3*harness.Timeout)))
}

func (f rebootedFleet) assertCleanReboot(engine string, m, other *rentedMachine) {
	began := time.Now()
	f.withoutFailures("reboot with "+engine, other, func() {
		f.turnOff(m)
		f.turnOn(m)
		f.awaitBothEndpoints("shop")
		f.awaitAllIsWell()
	})
	harness.AssertContains(f.T, f.lastStopOfAgent(m), "out_of_service=true finished=true")
	f.assertRebootIsRecorded(other, began)
}

// assertRebootIsRecorded checks the history and Activity of a machine's EDS server.
func (f rebootedFleet) assertRebootIsRecorded(server *rentedMachine, began time.Time) {
	server.mentions("rollcall history shop --server "+server.host, "its machine is shutting down", "its machine has shut down")
	var timeline client.Timeline
	must.NoError(f.T, json.Unmarshal([]byte(f.read(server, readTimeline)), &timeline))
	if !slices.ContainsFunc(timeline.Reboots, func(r client.Reboot) bool { return r.Begin.After(began) && !r.SameProcesses }) {
		f.T.Errorf("Activity has the reboots %+v and the deploys %+v", timeline.Reboots, timeline.Deploys)
	}
}

const readTimeline = `cd /etc/rollcall/machine
curl -sSf --cacert ca.pem --cert machine.pem --key machine-key.pem https://$HOST:8080/timeline`

// assertAbsenceIsReported leaves web-2 off for longer than an alert takes to fire. A unit of the user's stops one of its
// containers while the agent is waiting, which must not count as a deliberate stop either.
func (f rebootedFleet) assertAbsenceIsReported() {
	f.web2.sh(`docker run -d --restart always --name cart -p 8080 -l rollcall.service=cart my/shop:1
: >/var/log/agent.log
echo 'until grep -q "taking the containers out of service" /var/log/agent.log; do sleep 0.05; done
docker stop cart >/var/log/stopped.log' >/etc/stop-cart.sh
systemd-run --quiet --remain-after-exit -p After=docker.service -p 'ExecStop=sh /etc/stop-cart.sh' true`)
	f.web1.awaitSuccess("rollcall hosts cart | grep ' up .* yes '")
	f.turnOff(f.web2)
	for end := time.Now().Add(70 * time.Second); time.Now().Before(end); time.Sleep(5 * time.Second) {
		problems := must.Get(f.fetchStatus(f.T.Context()))(f.T).Problems
		for _, subject := range []string{"machine web-2", "part shop", "empty cart"} {
			if !slices.ContainsFunc(problems, func(p client.Finding) bool { return p.Kind+" "+p.Service+p.Name == subject }) {
				f.T.Errorf("web-2 is off, but %q is not among the problems: %+v", subject, problems)
			}
		}
	}
	f.web1.mentions("rollcall history cart", "its machine has shut down")
	f.turnOn(f.web2)
	f.web2.mentions("cat /var/log/stopped.log", "cart")
	f.awaitBothEndpoints("shop")
	f.awaitAllIsWell()
}

// awaitSite waits until the site works at a machine's Envoy, and returns a client that connects to it.
func (f rebootedFleet) awaitSite(at *rentedMachine) *http.Client {
	caller := &http.Client{Transport: f.transportTo(f.shopAt(at), harness.Timeout), Timeout: harness.Timeout}
	f.await("the site works", func() error { return sendSlowRequest(caller, http.MethodGet) })
	return caller
}

// withoutFailures runs a task while slow GETs and POSTs are in flight at a machine's Envoy.
func (f rebootedFleet) withoutFailures(task string, at *rentedMachine, do func()) {
	caller := f.awaitSite(at)
	ctx, cancel := context.WithCancel(f.T.Context())
	var sent, failed atomic.Int32
	var running sync.WaitGroup
	defer func() {
		cancel()
		running.Wait()
		f.logf("%s: %d of %d requests failed", task, failed.Load(), sent.Load())
	}()
	for _, method := range slices.Repeat([]string{http.MethodGet, http.MethodPost}, 6) {
		running.Go(func() {
			for ticks := time.Tick(100 * time.Millisecond); ctx.Err() == nil && awaitTick(ctx, ticks); sent.Add(1) {
				if err := sendSlowRequest(caller, method); err != nil {
					failed.Add(1)
					f.T.Errorf("%s %s: a %s failed: %v", time.Now().Format(time.StampMilli), task, method, err)
				}
			}
		})
	}
	f.await("requests are flowing", func() error {
		if n := sent.Load(); n < 20 {
			return fmt.Errorf("only %d have been sent", n)
		}
		return nil
	})
	do()
}

// sendSlowRequest takes up to 3 s, which is longer than the agent waits for an idle container.
func sendSlowRequest(caller *http.Client, method string) error {
	req, err := http.NewRequest(method, fmt.Sprintf("https://%s/%dms", hostOfSite("shop"), rand.N(3000)), nil)
	if err != nil {
		return err
	}
	resp, err := caller.Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	if resp.StatusCode != http.StatusOK {
		return fmt.Errorf("status %d: %s", resp.StatusCode, body)
	}
	return err
}
