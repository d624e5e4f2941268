package e2e

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/e2e/faults"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

// mixedFleet has two EDS servers of different versions. Each server has an Envoy that is connected only to it
// and does not retry, so whatever an Envoy serves is known to that server.
type mixedFleet struct {
	*serverPair
	envoys []*harness
}

// inBothOrders runs a test with each of the last two releases and the current build, in either order.
func inBothOrders(t *testing.T, test func(t *testing.T, first, second string)) {
	t.Helper()
	releases := map[string]string{"0.2.0": mustFunc(previousRelease())(t), "0.3.0": mustFunc(latestRelease())(t)}
	for version, release := range releases {
		t.Run(version+" first", func(t *testing.T) {
			t.Parallel()
			test(t, release, binary)
		})
		t.Run(version+" second", func(t *testing.T) {
			t.Parallel()
			test(t, binary, release)
		})
	}
}

// newMixedFleet starts the first EDS server.
func newMixedFleet(t *testing.T, rollcall string) *mixedFleet {
	t.Helper()
	h := newHarness(t)
	f := &mixedFleet{serverPair: &serverPair{harness: h, at: [2]localfleet.Addresses{h.Addresses, mustFunc(localfleet.FreeAddresses())(t)}}}
	f.startServer(0, rollcall)
	return f
}

// startServer starts the i-th EDS server with the given version.
func (f *mixedFleet) startServer(i int, rollcall string) {
	f.t.Helper()
	f.Binary, f.api[i], f.args[i] = rollcall, localfleet.NewAPI(f.at[i].HTTP), []string{"--consul"}
	if i > 0 {
		f.args[i] = append(f.args[i], "--join", f.at[0].Gossip)
	}
	f.start(i)
	f.ready(i)
	if i > 0 {
		f.awaitEachOther()
	}
}

// startEnvoys starts an Envoy for each server, checks that both serve the endpoints, and waits for their load reports.
//
// A drain relies on an Envoy's reports only if the endpoint entered service well after that Envoy connected. Otherwise
// it waits for the connections from the Envoy's address to close. Both Envoys share one address, so a drain would wait
// for the idle connections of the other Envoy if the two were treated differently. They therefore start together, and
// every endpoint enters service either before both or well after both.
func (f *mixedFleet) startEnvoys(endpoints ...mixedEndpoint) {
	f.t.Helper()
	for i := range f.api {
		proxy, _ := f.envoyAt(i)
		f.envoys = append(f.envoys, proxy)
	}
	settled := time.After(3 * time.Second) // A server treats a client as new for 2 s, and no event marks the end.
	f.allServe(endpoints...)
	f.eventually("both Envoys report their load", func(ctx context.Context) error {
		var service client.Service
		if err := f.API.Get(ctx, "/edsservice/"+f.Service, &service); err != nil {
			return err
		}
		if service.Load == nil || service.Load.Clients != len(f.envoys) {
			return fmt.Errorf("the reported load is %+v", service.Load)
		}
		return nil
	})
	<-settled
}

// mixedEndpoint is an application that was registered in one of the ways that rollcall supports.
type mixedEndpoint struct {
	*localfleet.Upstream

	// stop deregisters the application gracefully. Once rollcall reports that no client uses the endpoint, the process
	// is killed, so that a report that comes too early shows as failed requests.
	stop func()
}

// allServe waits until exactly these endpoints answer through every Envoy.
func (f *mixedFleet) allServe(endpoints ...mixedEndpoint) {
	f.t.Helper()
	var apps []*localfleet.Upstream
	for _, e := range endpoints {
		apps = append(apps, e.Upstream)
	}
	for _, proxy := range f.envoys {
		proxy.awaitUpstreams(apps...)
	}
}

// withoutFailedRequests calls change while requests flow through every Envoy.
func (f *mixedFleet) withoutFailedRequests(change func()) {
	f.t.Helper()
	var loads []*localfleet.Load
	for _, proxy := range f.envoys {
		load := proxy.load()
		proxy.awaitEnoughRequests(load)
		loads = append(loads, load)
	}
	change()
	for i, proxy := range f.envoys {
		proxy.assertNoFailures(loads[i])
	}
}

// call sends a request that must succeed, and returns the body of the response.
func (f *mixedFleet) call(api *localfleet.API, method, path, body string) string {
	f.t.Helper()
	return mustFunc(api.Expect(testContext(f.t, waitTimeout), http.StatusOK, method, path, body))(f.t)
}

// startApplication starts an HTTP server that does not register itself.
func (f *mixedFleet) startApplication() *localfleet.Upstream {
	f.t.Helper()
	app, err := faults.StartProgram(testContext(f.t, waitTimeout), f.Fleet, mustFunc(localfleet.FreePort())(f.t))
	if app != nil {
		f.t.Cleanup(app.Kill)
	}
	return must(f.t, app, err)
}

// joinByGossip starts an upstream of the given version.
func (f *mixedFleet) joinByGossip(rollcall string) mixedEndpoint {
	f.t.Helper()
	f.Binary = rollcall
	u := f.upstream()
	return mixedEndpoint{u, func() {
		must(f.t, 0, u.Stop(testContext(f.t, waitTimeout)))
		awaitLog(f.t, u.Process, "msg=drained")
	}}
}

// registerByHTTP registers a new application at an EDS server or an agent.
func (f *mixedFleet) registerByHTTP(api *localfleet.API) mixedEndpoint {
	f.t.Helper()
	app := f.startApplication()
	path := faults.RegistrationPath(f.Service, localfleet.LoopbackAddr(app.Port))
	f.call(api, http.MethodPut, path, "")
	return mixedEndpoint{app, func() {
		var result client.Deregistration
		must(f.t, 0, json.Unmarshal([]byte(f.call(api, http.MethodDelete, path+"?wait=acked", "")), &result))
		if !result.Acked {
			f.t.Errorf("DELETE %s was not acknowledged: %s", path, result.Behind)
		}
		app.Kill()
	}}
}

// registerByConsul registers a new application through the Consul API of an EDS server or an agent.
func (f *mixedFleet) registerByConsul(api *localfleet.API) mixedEndpoint {
	f.t.Helper()
	app := f.startApplication()
	definition := fmt.Sprintf(`{"Name":%q,"ID":%q,"Port":%d,"Check":{"TTL":"1h"}}`, f.Service, app.ID, app.Port)
	f.call(api, http.MethodPut, "/v1/agent/service/register", definition)
	f.call(api, http.MethodPut, "/v1/agent/check/pass/service:"+app.ID, "")
	return mixedEndpoint{app, func() {
		f.call(api, http.MethodPut, "/v1/agent/service/deregister/"+app.ID, "")
		app.Kill()
	}}
}

// mixedAgent is an agent with a container engine of its own.
type mixedAgent struct {
	process *localfleet.Process
	engine  *fakeEngine
	api     *localfleet.API // Relays registrations to an EDS server.
	control *localfleet.API // Accepts the drain requests of `rollcall stop`.
}

// startAgent starts an agent of the given version and waits until it is connected to an EDS server.
func (f *mixedFleet) startAgent(rollcall string) mixedAgent {
	f.t.Helper()
	engine, port := startFakeEngine(f.t), mustFunc(localfleet.FreePort())(f.t)
	f.Binary = rollcall
	process := f.command(f.t.TempDir(), "agent", "--joined", "none", "--join", f.Addresses.Gossip, "--fleet", f.Pool,
		"--gossip", "127.0.0.1:0", "--name", fmt.Sprint("machine-", port), "--containers", engine.socket,
		"--http", localfleet.LoopbackAddr(port), "--consul")
	api := localfleet.NewAPI(localfleet.LoopbackAddr(port))
	f.eventually("the agent relays requests", func(ctx context.Context) error {
		_, err := api.Expect(ctx, http.StatusOK, http.MethodGet, "/v1/agent/services", "")
		return err
	})
	// `rollcall stop` would contact the agents of other tests too, so the test dials this agent's socket itself.
	hash := sha256.Sum256([]byte(engine.socket))
	control := localfleet.NewAPIVia("agent", func(ctx context.Context, _, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "unix", fmt.Sprintf("@rollcall-agent-%x", hash[:8]))
	})
	return mixedAgent{process: process, engine: engine, api: api, control: control}
}

// startContainer starts an application that the agent discovers as a container.
func (f *mixedFleet) startContainer(agent mixedAgent) mixedEndpoint {
	f.t.Helper()
	app := f.startApplication()
	id := agent.engine.add(f.Service, app)
	return mixedEndpoint{app, func() {
		progress := f.call(agent.control, http.MethodPost, "/drain/"+id+"?wait=1m&ends=10s", "")
		// A drain that timed out also lists the clients that are behind in its last line.
		if !strings.HasSuffix(strings.TrimSpace(progress), `{"done":true}`) {
			f.t.Errorf("the drain of container %s did not complete: %s", id, progress)
		}
		app.Kill()
		agent.engine.remove(id)
	}}
}
