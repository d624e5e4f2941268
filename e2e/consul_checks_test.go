package e2e

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

// switchableApp is an application on loopback whose HTTP status a test can change.
type switchableApp struct {
	port   uint16
	status atomic.Int32
}

func startSwitchableApp(t *testing.T, status int32) *switchableApp {
	t.Helper()
	app := &switchableApp{}
	app.status.Store(status)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.WriteHeader(int(app.status.Load()))
	}))
	t.Cleanup(server.Close)
	app.port = netip.MustParseAddrPort(server.Listener.Addr().String()).Port()
	return app
}

// hasServed returns a condition that holds while a service has one endpoint, which is in service or not.
func hasServed(api *localfleet.API, service string, served bool) func(context.Context) error {
	return func(ctx context.Context) error {
		s, err := api.Service(ctx, service)
		if err == nil && (len(s.Hosts) != 1 || s.Hosts[0].Served != served) {
			err = fmt.Errorf("the endpoints of %s are %+v, want one with served=%t", service, s.Hosts, served)
		}
		return err
	}
}

// responds returns a condition that holds while the response to a GET request contains want.
func responds(api *localfleet.API, path, want string) func(context.Context) error {
	return func(ctx context.Context) error {
		_, body, err := api.Do(ctx, http.MethodGet, path, "")
		if err == nil && !strings.Contains(body, want) {
			err = fmt.Errorf("%s lacks %s: %s", path, want, body)
		}
		return err
	}
}

func TestConsulCheckKeepsItsStatusAcrossARestart(t *testing.T) {
	t.Parallel()
	f := newMixedFleet(t, binary)
	for name, status := range map[string]int32{"warm": http.StatusOK, "cold": http.StatusServiceUnavailable} {
		f.call(f.API, http.MethodPut, "/v1/agent/service/register", fmt.Sprintf(
			`{"Name":%q,"Port":%d,"Check":{"HTTP":"http://localhost:%[2]d/","Interval":"1s"}}`, name, startSwitchableApp(t, status).port))
	}
	f.eventually("the warm service is served", hasServed(f.API, "warm", true))
	f.restart(0, syscall.SIGTERM)
	must(t, 0, hasServed(f.API, "warm", true)(t.Context()))
	must(t, 0, hasServed(f.API, "cold", false)(t.Context()))
	f.eventually("the output has the status", responds(f.API, "/v1/health/service/cold", "503 Service Unavailable"))
}

func TestRejectedRegistrationAppearsInTheLogAndInStatus(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	eds := h.eds("--consul")
	rejections := func() (texts []string) {
		var status client.Status
		must(t, 0, h.API.Get(testContext(t, waitTimeout), "/status", &status))
		for _, p := range status.Problems {
			if p.Kind == "rejected" {
				texts = append(texts, p.Text)
			}
		}
		return texts
	}
	h.request(http.StatusBadRequest, http.MethodPut, "/v1/agent/service/register", `{"Name":"shop"}`)
	h.awaitLogLine(eds, "registration rejected", "shop", "Port is 0")
	if got := rejections(); len(got) != 1 || !strings.Contains(got[0], "shop: a registration from 127.0.0.1 was rejected") {
		t.Errorf("the problems are %q", got)
	}
	h.request(http.StatusOK, http.MethodPut, "/v1/agent/service/register",
		fmt.Sprintf(`{"Name":"shop","Port":%d}`, startSwitchableApp(t, http.StatusOK).port))
	if got := rejections(); len(got) != 0 {
		t.Errorf("after a success, the problems are %q", got)
	}

	h.request(http.StatusBadRequest, http.MethodPut, "/register/cart/127.0.0.1:9000", `{"weight":0}`)
	h.awaitLogLine(eds, "registration rejected", "cart", "weight is 0")
	if got := rejections(); len(got) != 1 || !strings.Contains(got[0], "cart: a registration from 127.0.0.1 was rejected") {
		t.Errorf("after PUT /register, the problems are %q", got)
	}
}

// The service has more tags than the previous release can store, and checks that it would reject.
func TestPreviousReleaseFollowsAndRenewsANewConsulRegistration(t *testing.T) {
	t.Parallel()
	f := newMixedFleet(t, mustFunc(previousRelease())(t))
	f.startServer(1, binary)
	previous, current := f.api[0], f.api[1]
	app, management := startSwitchableApp(t, http.StatusOK), startSwitchableApp(t, http.StatusServiceUnavailable)
	f.call(current, http.MethodPut, "/v1/agent/service/register", fmt.Sprintf(`{"Name":"shop","Port":%d,"Tags":["prod",%q],
		"Checks":[{"CheckID":"ttl","TTL":"1h","Status":"passing"},{"TCP":"localhost:%[1]d","Interval":"1s"},
		{"HTTP":"http://localhost:%[3]d/","Method":"POST","Interval":"1s"}]}`, app.port, strings.Repeat("7", 10_000), management.port))
	f.eventually("the previous release has the critical endpoint", hasServed(previous, "shop", false))
	management.status.Store(http.StatusOK)
	f.eventually("the previous release serves it", hasServed(previous, "shop", true))
	// Otherwise the endpoint's initial state could be mistaken for the failure below.
	f.eventually("the current release serves it", hasServed(current, "shop", true))
	f.call(previous, http.MethodPut, "/v1/agent/check/fail/ttl", "")
	f.eventually("the current release has the failure", hasServed(current, "shop", false))
	f.call(current, http.MethodPut, "/v1/agent/check/pass/ttl", "")
	for _, api := range f.api {
		f.eventually("both serve it again", hasServed(api, "shop", true))
	}
}

func TestPassAtAnotherServerDirectlyAfterRegisteringSucceeds(t *testing.T) {
	t.Parallel()
	f := newMixedFleet(t, binary)
	f.startServer(1, binary)
	for i, api := range f.api {
		f.eventually("the servers know each other", responds(api, "/v1/status/peers", f.at[1-i].HTTP))
	}
	for i := range 20 {
		id := fmt.Sprint("shop-", i)
		f.call(f.api[i%2], http.MethodPut, "/v1/agent/service/register",
			fmt.Sprintf(`{"Name":"shop","ID":%q,"Port":%d,"Check":{"TTL":"1h"}}`, id, startSwitchableApp(t, http.StatusOK).port))
		f.call(f.api[1-i%2], http.MethodPut, "/v1/agent/check/pass/service:"+id, "")
	}
}

func TestAgentRunsLoopbackChecksAndLetsATTLExpire(t *testing.T) {
	t.Parallel()
	const server, machine = "10.0.0.5", "10.0.0.7"
	m := newReadmeHosts(t, server, machine)
	eds := m.startOn(server, "rollcall eds --insecure --consul --gossip 10.0.0.5:7946")
	await := func(condition func(context.Context) error) {
		t.Helper()
		must(t, 0, eds.Await(testContext(t, waitTimeout), condition))
	}
	api, local := m.api(server), m.api(machine) // On the machine, the API's usual port is the agent's.
	await(api.Ready)
	const agentCommand = "rollcall agent --insecure --containers none --join 10.0.0.5 --http 127.0.0.1:8080 --consul"
	agent := m.startOn(machine, agentCommand)
	m.startOn(machine, "python3 -m http.server --bind 10.0.0.7 9000")
	m.startOn(machine, "python3 -m http.server --bind 127.0.0.1 9001")
	awaitLog(t, agent, "connected to an EDS server")
	put := func(path, body string) {
		t.Helper()
		mustFunc(local.Expect(testContext(t, waitTimeout), http.StatusOK, http.MethodPut, "/v1/agent/"+path, body))(t)
	}

	put("service/register", `{"Name":"shop","Port":9000,"Check":{"HTTP":"http://127.0.0.1:9001/ready","Interval":"1s"}}`)
	await(responds(api, "/v1/health/checks/shop", "404 Not Found"))
	await(hasServed(api, "shop", false))

	// The check continues with an agent that never saw its definition.
	must(t, 0, agent.Stop(testContext(t, waitTimeout)))
	must(t, 0, os.WriteFile(filepath.Join(m.home, "ready"), nil, 0o600))
	awaitLog(t, m.startOn(machine, agentCommand), "connected to an EDS server")
	await(hasServed(api, "shop", true))

	// Only the agent's heartbeats show that the machine is still connected.
	put("check/register", `{"Name":"ttl","ServiceID":"shop","TTL":"2s","Status":"passing"}`)
	await(responds(api, "/v1/health/checks/shop", "TTL expired"))
	await(hasServed(api, "shop", false))
}
