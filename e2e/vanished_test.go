package e2e

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/e2e/faults"
	"github.com/rollcall-fleet/rollcall/envoy"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
	"github.com/rollcall-fleet/rollcall/internal/testutil/prereq"
)

// watchedPair is a fleet whose verdict is read with `rollcall status` at both of its EDS servers.
type watchedPair struct{ *serverPair }

func newWatchedPair(t *testing.T) watchedPair {
	t.Helper()
	p := watchedPair{newServerPair(t)}
	p.awaitPeers()
	return p
}

// awaitPeers waits until each server counts the other in its verdict.
func (p watchedPair) awaitPeers() {
	p.t.Helper()
	for _, api := range p.api {
		p.eventually("the servers know each other", func(ctx context.Context) error {
			var s client.Status
			if err := api.Get(ctx, "/status", &s); err != nil || (len(s.Servers) == 1 && s.Servers[0].Reached) {
				return err
			}
			return fmt.Errorf("the other servers are %+v", s.Servers)
		})
	}
}

// awaitFirstLine waits for the exit code and the first line of `rollcall status` at both servers.
func (p watchedPair) awaitFirstLine(code int, parts ...string) {
	p.t.Helper()
	for _, i := range bothServers {
		must(p.t, 0, awaitFirstLineOf(testContext(p.t, waitTimeout), code, parts, binary, "status", "--server", p.at[i].HTTP))
	}
}

func (p watchedPair) awaitAllIsWell() {
	p.t.Helper()
	p.awaitFirstLine(0, "all is well")
}

// startAgentAt starts an agent on a loopback address that stands for its machine. It returns once both servers know
// the agent.
func (p watchedPair) startAgentAt(ip, name string) *localfleet.Process {
	p.t.Helper()
	gossip := ip + ":" + strconv.Itoa(mustFunc(localfleet.FreePort())(p.t))
	agent := p.command(p.t.TempDir(), "agent", "--joined", "none", "--join", p.at[0].Gossip, "--join", p.at[1].Gossip,
		"--fleet", p.Pool, "--gossip", gossip, "--name", name, "--containers", startFakeEngine(p.t).socket)
	for _, api := range p.api {
		p.eventually("the server knows the agent", func(ctx context.Context) error {
			members, err := api.Expect(ctx, http.StatusOK, http.MethodGet, "/members", "")
			if err == nil && !strings.Contains(members, gossip) {
				err = fmt.Errorf("%s is not among %s", gossip, members)
			}
			return err
		})
	}
	return agent
}

func TestStatusNamesTheMachineWhoseAgentHasDied(t *testing.T) {
	t.Parallel()
	p := newWatchedPair(t)
	const problem = "problem: the agent on machine web-1 (127.0.0.2) has not responded"
	p.startAgentAt("127.0.0.2", "web-1").Kill()
	p.awaitFirstLine(5, problem, "restart rollcall agent there", "rollcall dismiss no_agent web-1")
	agent := p.startAgentAt("127.0.0.2", "web-1")
	p.awaitAllIsWell()

	must(t, 0, agent.Signal(syscall.SIGSTOP))
	for _, api := range p.api { // Alerts come from each server's own status.
		awaitFinding(t, api, "no_agent", "web-1", true)
	}
	p.awaitFirstLine(5, problem)
	agent.Kill()
	p.restart(0, syscall.SIGTERM)
	awaitFinding(t, p.api[0], "no_agent", "web-1", true)
	p.awaitPeers()
	p.rollcall("dismiss", "no_agent", "web-1")
	p.awaitAllIsWell()
}

// runCrashingProgram runs an application that exits with code 7 until the returned function repairs it.
func (h *harness) runCrashingProgram() (endpoint string, run *localfleet.Process, repair func()) {
	h.t.Helper()
	dir, port := h.pythonApp()
	run = h.command(dir, "run", "--service", h.Service, "--port", port, "--health", "/health", "--restart", "on-failure",
		"--join", h.Addresses.Gossip, "--fleet", h.Pool,
		"--", "sh", "-c", "test -e repaired || exit 7; exec python3 app.py "+port)
	return "127.0.0.1:" + port, run, func() { must(h.t, 0, os.WriteFile(filepath.Join(dir, "repaired"), nil, 0o600)) }
}

func TestStatusGivesTheExitCodeAndRestartsOfACrashLoop(t *testing.T) {
	t.Parallel()
	p := newWatchedPair(t)
	endpoint, _, repair := p.runCrashingProgram()
	crashes := []string{"its application exited with code 7, and rollcall run has restarted it ", "it has never passed its health check"}
	p.awaitFirstLine(5, append(crashes, "problem: "+p.Service+": "+endpoint+" is in a crash loop")...)
	p.awaitOutput(0, []string{"its application exited with code 7", "restarted it"}, "hosts", p.Service)
	p.awaitOutput(0, crashes[:1], "why", p.Service, endpoint)
	repair()
	p.awaitAllIsWell()
}

func TestCrashWithoutARestartIsNotReportedAsAShutdown(t *testing.T) {
	t.Parallel()
	p := newWatchedPair(t)
	dir, port := p.pythonApp()
	start := func() {
		p.command(dir, "run", "--service", p.Service, "--port", port, "--health", "/health", "--fleet", p.Pool,
			"--join", p.at[0].Gossip, "--join", p.at[1].Gossip,
			"--", "sh", "-c", "echo $$ >pid; exec python3 app.py "+port)
		p.awaitServed(p.Service, 1)
	}
	start()
	p.dynamicEnvoy(envoy.ADS)
	p.awaitAllIsWell()
	pid := mustFunc(strconv.Atoi(strings.TrimSpace(string(mustFunc(os.ReadFile(filepath.Join(dir, "pid")))(t)))))(t)
	must(t, 0, syscall.Kill(pid, syscall.SIGKILL))
	p.awaitFirstLine(5, p.Service+": 0 of 1 endpoint in service", "its application exited with code 137")
	start()
	p.awaitAllIsWell()
}

// awaitServed waits until a service has n endpoints in service at both servers.
func (p watchedPair) awaitServed(service string, n int) {
	p.t.Helper()
	for _, api := range p.api {
		p.eventually("the number of endpoints in service", hasServedCount(api, service, n))
	}
}

func TestServiceWhoseLastEndpointDeregistersIsANoteOrCanBeRetired(t *testing.T) {
	t.Parallel()
	p := newWatchedPair(t)
	app := (&mixedFleet{serverPair: p.serverPair}).startApplication()
	path := faults.RegistrationPath(p.Service, localfleet.LoopbackAddr(app.Port))
	p.request(http.StatusOK, http.MethodPut, path, "")
	p.dynamicEnvoy(envoy.ADS)
	p.awaitServiceUpstreams(p.Service, app)
	if code, out := rollcall(t, "retire", p.Service, "--server", p.at[0].HTTP); code != 1 || !strings.Contains(out, "stop them first") {
		t.Errorf("retiring a service that is in use exits with %d: %s", code, out)
	}
	p.request(http.StatusNoContent, http.MethodDelete, path, "")
	p.awaitServed(p.Service, 0)
	p.awaitAllIsWell()
	p.awaitOutput(0, []string{"notes", "no Envoy asks for it"}, "status")

	p.rollcall("route", "set", "shop.example.org", p.Service, "--yes")
	// The line says "0 of 1 endpoint" while the server still lists the endpoint, and "no endpoint" afterwards.
	p.awaitFirstLine(5, "problem: "+p.Service+": ", " endpoint in service; the last endpoint", "then rollcall retire "+p.Service)
	p.rollcall("retire", p.Service, "--reason", "replaced")
	p.awaitAllIsWell()
}

func TestServiceThatIsAskedForByNameIsReportedAfterItIsForgotten(t *testing.T) {
	t.Parallel()
	p := watchedPair{newServerPair(t, "--forget", "1s")}
	p.awaitPeers()
	u := p.upstream()
	p.envoy(envoy.GRPC)
	p.awaitUpstreams(u)
	must(t, 0, u.Stop(testContext(t, waitTimeout)))
	forgotten := []string{p.Service + ": no endpoint in service for ", "Envoys ask for it", "rollcall retire " + p.Service}
	p.awaitFirstLine(5, forgotten...)
	p.restart(0, syscall.SIGTERM)
	p.awaitFirstLine(5, forgotten...)
	p.rollcall("retire", p.Service)
	p.awaitAllIsWell()
}

func TestStatusSaysThatTheDiskIsFullUntilThereIsRoom(t *testing.T) {
	t.Parallel()
	prereq.Root(t, "mount a small file system")
	h := newHarness(t)
	p := watchedPair{&serverPair{harness: h, at: [2]localfleet.Addresses{h.Addresses, mustFunc(localfleet.FreeAddresses())(t)}}}
	p.api = [2]*localfleet.API{h.API, localfleet.NewAPI(p.at[1].HTTP)}
	p.start(0)
	// The mount exists only in the server's own namespace, so it disappears with the process.
	disk := t.TempDir()
	p.eds[1] = terminal(t, t.TempDir(), fmt.Sprintf("unshare --mount sh -c 'mount -t tmpfs -o size=8m tmpfs %s && "+
		"exec rollcall eds --data-dir %[1]s --http %s --xds %s --gossip %s --join %s --fleet %s'",
		disk, p.at[1].HTTP, p.at[1].XDS, p.at[1].Gossip, p.at[0].Gossip, p.Pool))
	u := p.upstream()
	p.awaitPeers()
	p.awaitServed(p.Service, 1)
	p.awaitAllIsWell()

	filler := fmt.Sprintf("/proc/%d/root%s/filler", p.eds[1].PID(), disk)
	file := mustFunc(os.Create(filler))(t)
	fill := func() {
		if _, err := file.Write(make([]byte, 8<<20)); !errors.Is(err, syscall.ENOSPC) {
			t.Fatalf("filling the disk: %v", err)
		}
	}
	fill()
	p.awaitFirstLine(5, "problem: EDS server "+p.at[1].Gossip, "no space left on device")
	fill() // The server's trial write may have held some of the space the first time.
	must(t, 0, file.Close())
	// A few writes fit now, but the disk is still as good as full.
	must(t, 0, os.Truncate(filler, mustFunc(os.Stat(filler))(t).Size()-512<<10))
	if code, out := rollcall(t, "weight", p.Service, localfleet.LoopbackAddr(u.Port), "2", "--for", "2h", "--server", p.at[1].HTTP); code != 0 {
		t.Fatalf("a small write fails with exit code %d: %s", code, out)
	}
	p.awaitFirstLine(5, "no space left on device")
	must(t, 0, os.Remove(filler))
	p.awaitAllIsWell()
}

// awaitFirstLineOn waits for the exit code and the first line of `rollcall status` on each of the hosts.
func (m *readmeHosts) awaitFirstLineOn(hosts []string, code int, parts ...string) {
	m.t.Helper()
	for _, host := range hosts {
		program, args := m.network.Command(m.index[host], binary, "status", "--joined", "none")
		must(m.t, 0, awaitFirstLineOf(testContext(m.t, waitTimeout), code, parts, program, args...))
	}
}

func TestStatusNamesTheServerThatCannotReachAMachine(t *testing.T) {
	t.Parallel()
	const first, second, machine = "10.0.0.5", "10.0.0.6", "10.0.0.7"
	m, servers := newReadmeHosts(t, first, second, machine), []string{first, second}
	const pool = " --insecure --join " + first + " --join " + second
	for _, host := range servers {
		m.startOn(host, "rollcall eds --gossip "+host+":7946"+pool)
	}
	for i, host := range []string{first, first, first, machine, machine} {
		m.startOn(host, fmt.Sprintf("rollcall upstream --service web --address %s -p %d%s", host, 9000+i, pool))
	}
	for _, host := range servers {
		must(t, 0, localfleet.Eventually(testContext(t, waitTimeout), func(ctx context.Context) error {
			var s client.Service
			if err := m.api(host).Get(ctx, "/edsservice/web", &s); err != nil || s.Served == 5 {
				return err
			}
			return fmt.Errorf("%d endpoints are in service at %s", s.Served, host)
		}))
	}
	m.awaitFirstLineOn(servers, 0, "all is well")
	must(t, 0, m.network.Partition(t.Context(), m.index[second], m.index[machine]))
	m.awaitFirstLineOn(servers, 5,
		"EDS server "+m.addr(second)+":7946 cannot reach machine "+m.addr(machine), "but EDS server "+m.addr(first)+":7946 can")
	must(t, 0, m.network.Partition(t.Context(), m.index[second]))
	m.awaitFirstLineOn(servers, 0, "all is well")
}

// A stalled machine can cause a real problem for a moment, so the test does not watch the status all the time. Whatever
// is mistaken for a failure would be reported for ten minutes. The day therefore ends with an agent that really dies,
// which must become the only problem: by then the servers have drawn their conclusions about everything before it.
func TestOrdinaryDayRaisesNoProblem(t *testing.T) {
	t.Parallel()
	p := newWatchedPair(t)
	stop := func(process *localfleet.Process) {
		t.Helper()
		must(t, 0, process.Stop(testContext(t, waitTimeout)))
		p.awaitAllIsWell()
	}
	old := []*localfleet.Upstream{p.upstream("--tag", "version=1"), p.upstream("--tag", "version=1"), p.wrapped()}
	agent, canary := p.startAgentAt("127.0.0.2", "web-1"), p.startAgentAt("127.0.0.3", "canary")
	proxy := p.envoy(envoy.ADS, "--eds", p.at[1].XDS)
	p.awaitUpstreams(old...)

	// A deploy replaces the endpoints one by one, and the service is then scaled down to one.
	var current []*localfleet.Upstream
	for _, u := range old {
		current = append(current, p.upstream("--tag", "version=2"))
		p.awaitServed(p.Service, len(old)+1)
		must(t, 0, u.Signal(syscall.SIGTERM))
		_ = u.Wait(testContext(t, waitTimeout)) // `rollcall run` exits with the code of its terminated application.
		p.awaitServed(p.Service, len(old))
		p.awaitAllIsWell()
	}
	stop(current[0].Process)
	stop(current[1].Process)

	stop(proxy)
	p.envoy(envoy.ADS, "--eds", p.at[1].XDS)
	p.awaitUpstreams(current[2])

	stop(agent)
	p.restart(1, syscall.SIGTERM)
	p.awaitPeers()
	p.awaitAllIsWell()

	canary.Kill()
	for _, api := range p.api {
		awaitFinding(t, api, "no_agent", "canary", true)
	}
	p.awaitFirstLine(5, "problem: the agent on machine canary")
	p.rollcall("dismiss", "no_agent", "canary")
	p.awaitAllIsWell()
}

// The released server ignores reports of crashes, the agent's name in gossip and questions about agents.
func TestLostAgentsAndCrashLoopsAreReportedInAFleetOfTwoVersions(t *testing.T) {
	t.Parallel()
	f := newMixedFleet(t, binary)
	release := mustFunc(previousRelease())(t)
	f.startServer(1, release)
	p := watchedPair{f.serverPair}
	p.awaitPeers()
	releasedAgent := p.startAgentAt("127.0.0.2", "old")
	f.Binary = binary
	currentAgent := p.startAgentAt("127.0.0.3", "new")
	endpoint, run, _ := p.runCrashingProgram()
	releasedAgent.Kill()
	currentAgent.Kill()
	p.awaitFirstLine(5, "3 problems", endpoint+" is in a crash loop")
	awaitFinding(t, p.api[0], "no_agent", "127.0.0.2", true)
	awaitFinding(t, p.api[0], "no_agent", "new", true)
	if members := f.call(p.api[1], http.MethodGet, "/members", ""); strings.Contains(members, "metadata") {
		t.Errorf("the released server has rejected a member's metadata: %s", members)
	}
	must(t, 0, run.Signal(syscall.SIGTERM))
	p.rollcall("dismiss", "no_agent")
	p.awaitAllIsWell()
}
