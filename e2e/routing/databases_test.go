package routing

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

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/docs"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/envoy"
	"github.com/rollcall-fleet/rollcall/internal/calls"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

// redisFleet has two EDS servers, and an Envoy that forwards front to one service.
type redisFleet struct {
	*harness.Pair
	service, front string
}

func newRedisFleet(t *testing.T, service string, envoyFlags ...string) redisFleet {
	f := redisFleet{harness.NewPair(t, "--consul"), service, localfleet.LoopbackAddr(harness.FreePort(t))}
	f.AddDynamicEnvoy(envoy.DeltaADS, append(envoyFlags, "--tcp", f.front+"="+service)...)
	return f
}

// start starts a copy under rollcall run. An empty port is a free one.
func (f redisFleet) start(port string, flags ...string) *redisInstance {
	f.T.Helper()
	if port == "" {
		port = strconv.Itoa(harness.FreePort(f.T))
	}
	return startRedisWith(f.Fleet, port, fmt.Sprintf("rollcall run --service %s %s --port %s -- redis-server --bind 127.0.0.1 --port %[3]s",
		f.service, strings.Join(flags, " "), port))
}

func (f redisFleet) stop(r *redisInstance) {
	f.T.Helper()
	must.NoError(f.T, syscall.Kill(r.wrapper.PID(), syscall.SIGTERM))
	harness.AwaitLog(f.T, r.wrapper, "msg=drained")
	awaitRefusal(f.Fleet, r.addr)
}

// assertOnly waits until a connection reaches r, and checks that the following ones do too. r is nil if none may succeed.
func (f redisFleet) assertOnly(r *redisInstance) {
	f.T.Helper()
	want := 0
	if r != nil {
		want = r.pid
	}
	check := func(context.Context) error {
		if pid, err := redisAt(f.T, f.front); pid != want {
			return errors.Join(fmt.Errorf("a connection reached process %d, want %d", pid, want), err)
		}
		return nil
	}
	f.Eventually("connections reach the right copy", check)
	for range 30 {
		must.NoError(f.T, check(f.T.Context()))
	}
}

func (f redisFleet) awaitBalanced(copies ...*redisInstance) {
	f.T.Helper()
	for _, r := range copies {
		f.Eventually("a connection reaches "+r.addr, func(context.Context) error {
			if pid, err := redisAt(f.T, f.front); pid != r.pid {
				return errors.Join(fmt.Errorf("it reached process %d", pid), err)
			}
			return nil
		})
	}
}

func (f redisFleet) writePinFile(addr string) string {
	path := filepath.Join(f.T.TempDir(), "overrides.yaml")
	text := "services: {}\n"
	if addr != "" {
		text = fmt.Sprintf("services: {%s: {pin: {hosts: [%q]}}}\n", f.service, addr)
	}
	must.NoError(f.T, os.WriteFile(path, []byte(text), 0o600))
	return path
}

const (
	exitConflict = 4
	exitProblem  = 5
)

func TestOnlyThePinnedCopyOfATCPServiceGetsConnections(t *testing.T) {
	harness.Parallel(t)
	f := newRedisFleet(t, "db")
	first := f.start("", "--protocol tcp")
	f.assertOnly(first)
	f.AwaitCommandAt(1, 0, "services", "call it at "+calls.AddressOf("db").String())
	f.AwaitCommandAt(1, 0, "status", "all is well")
	f.AwaitProxied("db", "/", http.StatusNotFound, "")
	f.AwaitCommandAt(0, exitConflict, "route set db.example.org db", "takes no HTTP requests")

	second := f.start("", "--protocol tcp-pool") // Only the pinned copy has a say in the protocol.
	f.AwaitCommandAt(1, exitProblem, "status", "the second copy "+second.addr+" gets no connections")
	f.AwaitCommandAt(0, 0, "force db "+second.addr+" --wait")
	f.assertOnly(first)

	for command, why := range map[string]string{
		"pin db " + second.addr:                           "still running",
		"pin db " + first.addr + " " + second.addr:        "exactly one",
		"pin db " + first.addr + " --for 1h":              "cannot expire",
		"apply --force -f " + f.writePinFile(second.addr): "still running",
	} {
		f.AwaitCommandAt(1, exitConflict, command+" --yes", why)
	}
	if exported := f.AwaitCommandAt(0, 0, "export"); strings.Contains(exported, "pin") {
		t.Errorf("the export has the automatic pin:\n%s", exported)
	}
	f.AwaitCommandAt(0, 0, "import -f "+f.writePinFile(first.addr))
	f.AwaitCommandAt(0, 0, "apply --yes -f "+f.writePinFile(""))
	f.AwaitCommandAt(0, 0, "undo db --all --yes --wait", "except for the pin")
	f.assertOnly(first)

	// The pin does not hold up the drain, and a restart needs no operator.
	f.stop(first)
	f.assertOnly(nil)
	if status := f.AwaitCommandAt(0, exitProblem, "status", "bring "+first.addr); strings.Contains(status, "unpin") {
		t.Errorf("the status advises handing over the connections:\n%s", status)
	}
	first = f.start(strings.TrimPrefix(first.addr, "127.0.0.1:"), "--protocol tcp")
	f.assertOnly(first)

	f.stop(second)
	f.stop(first)
	third := f.start("", "--protocol tcp")
	f.AwaitCommandAt(1, exitProblem, "status", "the second copy "+third.addr)
	f.AwaitCommandAt(1, 0, "apply --yes -f "+f.writePinFile(third.addr))
	f.assertOnly(third)

	const remedy = "stop every copy but the one that has the data"
	stray := f.start("", "--protocol tcp")
	f.AwaitCommandAt(0, exitProblem, "status", "the second copy "+stray.addr)
	f.AwaitCommandAt(1, 0, "unpin db --yes --wait", remedy)
	f.AwaitCommandAt(0, exitProblem, "status", "its pin was removed", remedy, "rollcall pin db ENDPOINT")
	f.AwaitCommandAt(0, exitConflict, "pin db "+third.addr, stray.addr+" of db is still running")
	f.assertOnly(nil)
	f.stop(stray)
	f.AwaitCommandAt(0, 0, "pin db "+third.addr)
	f.assertOnly(third)

	f.AwaitCommandAt(1, 0, "set db --protocol tcp-pool", "db keeps its pin", "rollcall unpin db")
}

func TestNewDatabaseIsNoProblemWhileItAwaitsItsPin(t *testing.T) {
	harness.Parallel(t)
	f := newRedisFleet(t, "db")
	f.Request(http.StatusOK, http.MethodPut, "/register/db/"+localfleet.LoopbackAddr(f.AddUnregisteredApp().Port), `{"protocol":"tcp"}`)
	f.AwaitCommandAt(0, 0, "hosts db")
	var falseAlarm string
	f.Eventually("the first copy is pinned", harness.Paced(func(context.Context) error {
		if _, status := harness.Rollcall(t, "status", "--server", f.Addresses.HTTP); strings.Contains(status, "db: 0 of 1") {
			falseAlarm = status
		}
		if overrides := f.AwaitCommandAt(0, 0, "overrides"); !strings.Contains(overrides, "first copy") {
			return errors.New(overrides)
		}
		return nil
	}))
	if falseAlarm != "" {
		t.Errorf("the status has reported an outage:\n%s", falseAlarm)
	}
}

func TestStatusSaysHowToChooseACopyAfterAStoppedStrayHasPreventedThePin(t *testing.T) {
	harness.Parallel(t)
	h := newRestoredFleet(t) // It writes no pin before both copies have registered.
	first, stray := localfleet.LoopbackAddr(h.AddUnregisteredApp().Port), localfleet.LoopbackAddr(h.AddUnregisteredApp().Port)
	for _, addr := range []string{first, stray} {
		h.Request(http.StatusOK, http.MethodPut, "/register/db/"+addr, `{"protocol":"tcp"}`)
	}
	h.AwaitOutput(exitProblem, []string{"it has had several copies"}, "status")
	h.Rollcall("dismiss", "restored")
	h.Request(http.StatusNoContent, http.MethodDelete, "/register/db/"+stray, "")
	h.AwaitOutput(exitProblem, []string{"(running: " + first + ")", "rollcall pin db ENDPOINT"}, "status")
	h.Rollcall("pin", "db", first)
	h.AwaitServedCount("db", 1)
}

func TestForwardedServiceWithOneCopyIsPinnedUntilItIsDeclaredAPool(t *testing.T) {
	harness.Parallel(t)
	f := newRedisFleet(t, "cache")
	first := f.start("")
	f.AwaitCommandAt(1, 0, "overrides", "first copy")
	second := f.start("")
	f.AwaitCommandAt(0, exitProblem, "status", "the second copy "+second.addr, "tcp-pool")
	f.assertOnly(first)
	f.AwaitCommandAt(0, 0, "routes", "cache")
	if services := f.AwaitCommandAt(0, 0, "services"); strings.Contains(services, "call it at") {
		t.Errorf("a service without a protocol has an address:\n%s", services)
	}

	f.AwaitCommandAt(1, 0, "set cache --protocol tcp-pool")
	f.awaitBalanced(second, first)
	f.AwaitCommandAt(0, 0, "status", "all is well")

	f.AwaitCommandAt(1, 0, "set cache --protocol auto")
	f.AwaitCommandAt(0, exitProblem, "status", "TCP connections are divided", "give it the protocol tcp-pool")
	f.awaitBalanced(second, first)
}

func TestDatabaseThatDoesNotRegisterIsPinnedByItsAddress(t *testing.T) {
	harness.Parallel(t)
	f := newRedisFleet(t, "legacy-db")
	other := f
	other.service = "other"
	old, fresh := other.start(""), other.start("")
	for _, command := range docs.CommandsStarting(t, docs.DatabasesPage, "rollcall set legacy-db") {
		f.AwaitCommandAt(0, 0, strings.TrimPrefix(command, "rollcall "))
	}
	f.AwaitCommandAt(0, 0, "pin legacy-db "+old.addr)
	f.assertOnly(old)
	f.AwaitCommandAt(1, 0, "services", "call it at "+calls.AddressOf("legacy-db").String())
	f.AwaitCommandAt(1, exitConflict, "pin legacy-db "+fresh.addr, "still running")
	f.stop(old)
	f.AwaitCommandAt(1, 0, "pin legacy-db "+fresh.addr)
	f.assertOnly(fresh)
}

func TestEveryWayToRegisterAcceptsBothTCPProtocols(t *testing.T) {
	harness.Parallel(t)
	h := harness.New(t)
	h.AddEDS("--consul")
	ways := map[string]func(service, protocol string, port int){
		"register": func(service, protocol string, port int) {
			h.StartRollcall(t.TempDir(), "register", "--join", h.Addresses.Gossip, "--fleet", h.Pool, "--gossip", "127.0.0.1:0",
				"--service", service, "--address", localfleet.LoopbackAddr(port), "--protocol", protocol)
		},
		"http": func(service, protocol string, port int) {
			h.Request(http.StatusOK, http.MethodPut, "/register/"+service+"/"+localfleet.LoopbackAddr(port),
				fmt.Sprintf(`{"protocol":%q}`, protocol))
		},
		"consul": func(service, protocol string, port int) {
			h.Request(http.StatusOK, http.MethodPut, "/v1/agent/service/register",
				fmt.Sprintf(`{"Name":%q,"Address":"127.0.0.1","Port":%d,"Meta":{"rollcall-protocol":%q}}`, service, port, protocol))
		},
	}
	var addresses, services []string
	for way, register := range ways {
		for _, protocol := range []string{"tcp", "tcp-pool"} {
			service := way + "-" + protocol
			register(service, protocol, h.AddUnregisteredApp().Port)
			services = append(services, service)
			addresses = append(addresses, "call it at "+calls.AddressOf(service).String())
		}
	}
	h.AwaitOutput(0, addresses, "services")
	for _, service := range services {
		h.AwaitServedCount(service, 1)
	}
}

func TestApplicationWithAnHTTPCheckIsNotTakenForADatabase(t *testing.T) {
	harness.Parallel(t)
	forward := func(service string) string {
		return "--tcp=" + localfleet.LoopbackAddr(harness.FreePort(t)) + "=" + service
	}
	f := newRedisFleet(t, "cache", forward("web"), forward("web-of-consul"))
	f.Request(http.StatusOK, http.MethodPut, "/v1/agent/service/register", fmt.Sprintf(
		`{"Name":"web-of-consul","Address":"127.0.0.1","Port":%d,"Check":{"HTTP":"http://127.0.0.1:%[1]d/","Interval":"1s"}}`,
		f.AddUnregisteredApp().Port))
	f.AwaitServed("web-of-consul", 1)
	port := strconv.Itoa(harness.FreePort(t))
	f.StartRollcall(t.TempDir(), "run", "--join", f.Addresses.Gossip, "--fleet", f.Pool, "--gossip", "127.0.0.1:0", "--service", "web",
		"--port", port, "--health", "http", "--", "python3", "-m", "http.server", "--bind", "127.0.0.1", port)
	f.AwaitServed("web", 1)

	f.start("") // The pin of this later service shows that the others have had their chance.
	if overrides := f.AwaitCommandAt(0, 0, "overrides", "first copy"); strings.Contains(overrides, "web") {
		t.Errorf("a web application was pinned:\n%s", overrides)
	}
}

// newRestoredFleet returns a fleet without a CA, whose only EDS server has the data of a backup.
func newRestoredFleet(t *testing.T, beforeBackup ...func(*harness.Fleet)) *harness.Fleet {
	h := harness.New(t)
	dataDir, archive := t.TempDir(), filepath.Join(t.TempDir(), "backup.tar.gz")
	server := h.AddEDS("--data-dir", dataDir)
	for _, prepare := range beforeBackup {
		prepare(h)
	}
	if code, output := harness.Rollcall(t, "backup", "--data-dir", dataDir, archive); code != 0 {
		t.Fatal(output)
	}
	server.Kill()
	dataDir = t.TempDir()
	if code, output := harness.Rollcall(t, "restore", "--data-dir", dataDir, archive); code != 0 {
		t.Fatal(output)
	}
	h.AddEDS("--data-dir", dataDir)
	return h
}

func TestRestoreCanBeDismissedBeforeADatabaseWaitsForIt(t *testing.T) {
	harness.Parallel(t)
	h := newRestoredFleet(t)
	h.AwaitOutput(0, []string{"all is well"}, "status")
	h.Rollcall("dismiss", "restored")
	h.Request(http.StatusOK, http.MethodPut, "/register/db/"+localfleet.LoopbackAddr(h.AddUnregisteredApp().Port), `{"protocol":"tcp"}`)
	h.AwaitServedCount("db", 1)
}

func TestRestoreWithoutThePinNeedsADismissalBeforeAnyCopyIsServed(t *testing.T) {
	harness.Parallel(t)
	h := newRestoredFleet(t)
	h.Request(http.StatusOK, http.MethodPut, "/register/db/"+localfleet.LoopbackAddr(h.AddUnregisteredApp().Port), `{"protocol":"tcp"}`)
	h.AwaitOutput(exitProblem, []string{"db: no copy gets connections", "rollcall dismiss restored"}, "status", "--all")
	h.AwaitServedCount("db", 0)
	h.Rollcall("dismiss", "restored")
	h.AwaitServedCount("db", 1)
	h.AwaitOutput(0, []string{"all is well"}, "status")
}

// No operator has set a route, so only the pin shows the loss.
func TestNoCopyIsPinnedAfterAllServersHaveLostThePin(t *testing.T) {
	harness.Parallel(t)
	f := newRedisFleet(t, "db")
	first := f.start("", "--protocol tcp")
	f.assertOnly(first)
	f.stop(first)
	for _, server := range f.Servers {
		must.NoError(t, server.Stop(harness.Context(t)))
	}
	must.NoError(t, os.RemoveAll(filepath.Dir(harness.DatabaseOf(f.Fleet))))
	f.Start(0)
	f.start("", "--protocol tcp")
	f.AwaitOutput(exitProblem, []string{dataLost, "db: no copy gets connections"}, "status", "--all")
	f.assertOnly(nil)
}

func TestPinOfABackupIsServedOnceAnOperatorPinsAgain(t *testing.T) {
	harness.Parallel(t)
	var addr string
	h := newRestoredFleet(t, func(h *harness.Fleet) {
		addr = localfleet.LoopbackAddr(h.AddUnregisteredApp().Port)
		for _, service := range []string{"db", "legacy-db"} {
			h.AwaitOutput(0, nil, "set", service, "--protocol", "tcp", "--ahead")
			h.AwaitOutput(0, nil, "pin", service, addr)
			h.AwaitOutput(0, []string{"call it at " + calls.AddressOf(service).String()}, "services")
		}
		h.AwaitOutput(0, nil, "set", "later", "--protocol", "tcp", "--ahead") // Its address shows that both pins are recorded.
		h.AwaitOutput(0, nil, "pin", "later", addr)
		h.AwaitOutput(0, []string{"call it at " + calls.AddressOf("later").String()}, "services")
	})
	h.AwaitOutput(exitProblem, []string{"rollcall pin db ENDPOINT"}, "status")
	h.Rollcall("dismiss", "restored")
	h.AwaitOutput(0, []string{"comes from a backup"}, "hosts", "legacy-db")
	h.AwaitServedCount("db", 0)
	h.AwaitOutput(0, nil, "pin", "db", addr)
	h.AwaitServedCount("db", 1)
	h.AwaitServedCount("legacy-db", 0)
}
