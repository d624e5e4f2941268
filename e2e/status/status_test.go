package status

import (
	"context"
	"encoding/json"
	"fmt"
	"strconv"
	"strings"
	"testing"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/lan"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/envoy"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

func TestStatusAndWhyExplainAServiceThatDies(t *testing.T) {
	harness.Parallel(t)
	h := harness.New(t)
	h.AddEDS()
	h.AddEnvoy(envoy.GRPC)
	u := h.AddUpstream()
	h.AwaitUpstreams(u)
	endpoint := "127.0.0.1:" + strconv.Itoa(u.Port)
	h.AwaitOutput(0, []string{"all is well", "Envoys     1, 0 behind, 0 refusing"}, "status")
	h.AwaitOutput(0, []string{"is up: it answers", "1 of 1 have acknowledged this", "its last health check passed; last answer "}, "why", h.Service, endpoint)
	u.Kill()
	h.AwaitOutput(5, []string{h.Service + ": 0 of 1 endpoint in service; Envoys ask for it; the last endpoint, " + endpoint + ", has been down for "}, "status")
	h.AwaitOutput(0, []string{"is down: its ports refuse connections"}, "why", h.Service, endpoint)
}

func TestOneServerShowsTheEnvoysOfAnother(t *testing.T) {
	harness.Parallel(t)
	h := harness.New(t)
	h.AddEDS()
	h.AddEnvoy(envoy.GRPC)
	h.AwaitUpstreams(h.AddUpstream())
	other := h.AddSecondEDS()
	h.Eventually("the other server shows the Envoy", func(ctx context.Context) error {
		var s client.Status
		got, err := other.Expect(ctx, 200, "GET", "/status", "")
		if err == nil {
			err = json.Unmarshal([]byte(got), &s)
		}
		if err != nil || len(s.Servers) != 1 || !s.Servers[0].Agrees || s.Clients.Connected != 0 {
			return fmt.Errorf("%w, status %s", err, got)
		}
		got, err = other.Expect(ctx, 200, "GET", "/servers/"+s.Servers[0].ID+"/clients", "")
		if err == nil && strings.Count(got, `"streams":1`) != 1 {
			err = fmt.Errorf("its Envoys are %s", got)
		}
		return err
	})
}

func TestEnvoyRunSaysWhatItWaitsFor(t *testing.T) {
	harness.Parallel(t)
	h := harness.New(t)
	h.AddEDS()
	listen, admin := harness.FreePort(t), harness.FreePort(t)
	p := h.StartRollcall(t.TempDir(), "envoy", "run", "--eds", h.Addresses.HTTP, "--envoy", harness.EnvoyPath, "--listen", localfleet.LoopbackAddr(listen), "--admin", localfleet.LoopbackAddr(admin))
	harness.AwaitLog(t, p, "Envoy is waiting for endpoints from the EDS server "+h.Addresses.HTTP+": this is an HTTP port (set --eds to the gRPC port")
}

func TestDoctorWithoutAServiceChecksTheMachine(t *testing.T) {
	harness.Parallel(t)
	const server, web, desk = "10.0.0.5", "10.0.0.7", "10.0.0.9"
	j := lan.New(t, server, web, desk)
	eds := j.StartFirstServer(server, "rollcall eds --ip "+server)
	j.Script(web, j.Script(server, "rollcall invite"))
	j.Script(desk, j.Script(server, "rollcall invite --role operator"))
	j.AssertOutput(web, "rollcall doctor", "with the role upstream", server+":8080 responds", "accept the endpoint", "nothing is wrong")
	j.AssertOutput(desk, "rollcall doctor", "with the role operator", server+":8080 responds", "nothing is wrong")
	if out := j.Script(server, "rollcall services; rollcall status"); strings.Contains(out, "doctor") {
		t.Errorf("the check has left a trace:\n%s", out)
	}
	must.NoError(t, eds.Stop(harness.Context(t)))
	j.RequireResult(desk, "rollcall doctor", j.Addr(server)+":8080 does not respond", "exit code 5")
}

func TestDoctorNamesTheReasonOfARefusal(t *testing.T) {
	harness.Parallel(t)
	h := harness.New(t)
	h.AddEDS("--max-services", "1")
	u := h.AddUpstream()
	h.Eventually("it is served", func(ctx context.Context) error { return harness.HasServed(h.API, "myservice", true)(ctx) })
	doctor := func(service, fleet string) (int, string) {
		return harness.Rollcall(t, "doctor", "--service", service, "--address", "127.0.0.1:"+strconv.Itoa(u.Port), "--join", h.Addresses.Gossip, "--fleet", fleet, "--health-timeout", "10s")
	}
	if code, out := doctor(h.Service, "another"); code != 5 || !strings.Contains(out, "a different gossip key or fleet name") {
		t.Errorf("code %d: %s", code, out)
	}
	if code, out := doctor(h.Service, h.Pool); code != 0 || !strings.Contains(out, "accept the endpoint") {
		t.Errorf("code %d: %s", code, out)
	}
	if code, out := doctor("another", h.Pool); code != 5 || !strings.Contains(out, "an EDS server refuses the endpoint: ") {
		t.Errorf("code %d: %s", code, out)
	}
}
