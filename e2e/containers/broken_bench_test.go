//go:build standalone

package containers

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/engines"
	"github.com/rollcall-fleet/rollcall/e2e/harness/lan"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/e2e/harness/testfleet"
	"github.com/rollcall-fleet/rollcall/envoy"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

const (
	healthyTime   = 15 * time.Second // How long the load runs before the fault.
	brokenTime    = 3 * time.Minute
	callerTimeout = 3 * time.Second
)

// nodeApp stops answering after a request for /break, as on an exhausted database pool. Its event loop keeps running.
const nodeApp = `let isStuck = false
require('http').createServer((request, response) => {
  if (!isStuck) response.end()
  isStuck ||= request.url === '/break'
}).listen(Number(process.argv[1]), '127.0.0.1')`

// This is the benchmark of `make bench BENCH=broken`. It is written as a test because Docker's fixtures need one. Its
// build tag keeps it out of the test targets.
func TestBenchBrokenCopy(t *testing.T) {
	harness.Parallel(t)
	for version, rollcall := range map[string]string{"this build": harness.Binary, harness.LastReleaseVersion: harness.LastRelease(t)} {
		for fault, measure := range map[string]func(*testing.T){
			"deadlocked":  func(t *testing.T) { countLostRequests(t, rollcall, 20, startNodeApp) },
			"answers 500": func(t *testing.T) { countLostRequests(t, rollcall, 1, startGoApp) },
			"dies":        func(t *testing.T) { timeDeathUnderImageCheck(t, rollcall) },
		} {
			t.Run(fault+", "+version, func(t *testing.T) {
				harness.Parallel(t)
				measure(t)
			})
		}
	}
}

func startNodeApp(h *harness.Fleet) (addr string) {
	port := harness.FreePort(h.T)
	h.StartRollcall(h.T.TempDir(), "run", "--service", "shop", "--port", strconv.Itoa(port), "--join", h.Addresses.Gossip,
		"--fleet", h.Pool, "--", "node", "-e", nodeApp, strconv.Itoa(port))
	return localfleet.LoopbackAddr(port)
}

// startGoApp starts a server that answers 500 after a request for /break.
func startGoApp(h *harness.Fleet) (addr string) {
	var isBroken atomic.Bool
	app := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/break" {
			isBroken.Store(true)
		} else if isBroken.Load() {
			w.WriteHeader(http.StatusInternalServerError)
		}
	}))
	h.T.Cleanup(app.Close)
	addr = app.Listener.Addr().String()
	h.StartRollcall(h.T.TempDir(), "register", "--service", "shop", "--address", addr, "--join", h.Addresses.Gossip, "--fleet", h.Pool)
	return addr
}

func countLostRequests(t *testing.T, rollcall string, rate int, startApp func(*harness.Fleet) string) {
	h := harness.New(t)
	h.Binary = rollcall
	p := h.PairWith(harness.FreeAddresses(t))
	victim := startApp(h)
	startApp(h)
	p.AwaitServed("shop", 2)
	h.AddDynamicEnvoy(envoy.DeltaADS, "--eds", p.At[1].XDS)
	h.AwaitProxied("shop", "/", http.StatusOK, "")
	caller := testfleet.NewClient(h.Addresses.Listener, true).WithHost("shop").WithPost().WithTimeout(callerTimeout)
	defer caller.Close()

	sendSteadily(t, caller, rate, healthyTime)
	must.Get(localfleet.NewAPI(victim).Expect(t.Context(), http.StatusOK, http.MethodGet, "/break", ""))(t)
	began := time.Now()
	answers := sendSteadily(t, caller, rate, brokenTime)
	var losses []string
	for _, a := range answers {
		if a.Status != http.StatusOK {
			losses = append(losses, fmt.Sprintf("%.1f:%d", a.Sent.Sub(began).Seconds(), a.Status))
		}
	}
	t.Logf("%s: %d of %d requests were lost\nsecond:status %s", t.Name(), len(losses), len(answers), losses)
}

// sendSteadily skips no request, unlike a localfleet.Load, which would send fewer while some hang. The caller's timeout
// limits the requests in flight.
func sendSteadily(t *testing.T, caller *testfleet.Client, rate int, period time.Duration) []localfleet.Answer {
	answers := make([]localfleet.Answer, rate*int(period.Seconds()))
	var requests sync.WaitGroup
	began := time.Now()
	for i := range answers {
		time.Sleep(time.Until(began.Add(time.Duration(i) * time.Second / time.Duration(rate))))
		requests.Go(func() { answers[i] = caller.Get(t.Context()) })
	}
	requests.Wait()
	return answers
}

// timeDeathUnderImageCheck publishes the ports on loopback, where the servers' own checks only reach Docker's forwarder.
func timeDeathUnderImageCheck(t *testing.T, rollcall string) {
	m := lan.New(t, fleetMachine)
	harness.GoBuild(t, "e2e/testdata/release", m.Home)
	docker := engines.StartDocker(m, fleetMachine)
	docker.Sh(`tar -c release | docker import -c "ENTRYPOINT [\"/release\", \"init\"]" \
	-c "HEALTHCHECK CMD [\"/release\", \"probe\"]" - my/shop`)
	api := m.API(fleetMachine)
	docker.Start(rollcall + " eds")
	m.Eventually(api.Ready)
	docker.Start(rollcall + " eds --data-dir second --http 127.0.0.1:8081 --xds 127.0.0.1:18001 --gossip 127.0.0.1:7947 --join 127.0.0.1:7946")
	m.Eventually(harness.HasPolledPeer(api, "127.0.0.1:7947"))
	docker.Start(rollcall + " agent")
	docker.Sh("for name in one two; do docker run -d --name $name -p 127.0.0.1::8080 --label rollcall.service=shop my/shop; done")
	await := func(served int) {
		must.NoError(t, localfleet.Eventually(harness.ContextFor(t, brokenTime), harness.HasServedCount(api, "shop", served)))
	}
	await(2)
	time.Sleep(healthyTime)

	diedAt := runOnContainer(engines.Container{Engine: docker, ID: "one"},
		"child=$(pgrep -P $(docker inspect -f {{.State.Pid}} $c))\nkill -9 $child")
	await(1)
	t.Logf("%s: it left after %.1f s", t.Name(), time.Since(diedAt).Seconds())
}
