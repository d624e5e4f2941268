package containers

import (
	"context"
	"fmt"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/docs"
	"github.com/rollcall-fleet/rollcall/e2e/harness/lan"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

// Programs of a machine without an EDS server register as on one that has it: they know no address but the usual one on loopback.
func TestProgramsRegisterAtTheAgentOfTheirMachine(t *testing.T) {
	harness.Parallel(t)
	const machine = "10.0.0.7"
	m := lan.New(t, "10.0.0.5", "10.0.0.6", machine)
	docs.CopySamples(t, m.Home)
	harness.GoBuild(t, "e2e/testdata/consul/register", m.Home)
	eds := func(host, flags string) *localfleet.Process {
		p := m.StartOn(host, "rollcall eds --insecure --consul --gossip "+host+":7946"+flags)
		must.NoError(t, p.Await(harness.Context(t), m.API(host).Ready))
		return p
	}
	servers := map[string]*localfleet.Process{"10.0.0.5": eds("10.0.0.5", ""), "10.0.0.6": eds("10.0.0.6", " --join 10.0.0.5")}
	agent := m.StartOn(machine, "rollcall agent --insecure --containers none --join 10.0.0.5,10.0.0.6 --http 127.0.0.1:8080 --consul-http 127.0.0.1:8500")
	const connected = "connected to an EDS server"
	harness.AwaitLog(t, agent, connected)
	first, other := "10.0.0.5", "10.0.0.6"
	if strings.Contains(agent.Log(), "server="+m.Addr(other)+":7946") {
		first, other = other, first
	}

	python := m.StartOn(machine, "env ADDRESS=10.0.0.7:9000 python3 shop.py")
	m.AwaitEndpoint(python, m.API(other), "shop", m.Addr(machine))

	// It outlives the EDS server that it speaks with, and comes back to the other one.
	died := time.Now()
	servers[first].Kill()
	renewed := func(ctx context.Context) error {
		var s struct {
			Hosts []struct {
				Served     bool
				Registered struct{ Renewed time.Time }
			}
		}
		switch err := m.API(other).Get(ctx, "/edsservice/shop", &s); {
		case err != nil:
			return err
		case len(s.Hosts) != 1 || !s.Hosts[0].Served:
			t.Errorf("it is out of service: %+v", s.Hosts)
		case s.Hosts[0].Registered.Renewed.Before(died):
			return fmt.Errorf("it has not come back: %+v", s.Hosts)
		}
		return nil
	}
	must.NoError(t, agent.Await(harness.Context(t), renewed))
	harness.AwaitLog(t, agent, connected+`" server=`+m.Addr(other)+":7946")
	if n := strings.Count(agent.Log(), connected); n != 2 {
		t.Errorf("the agent has connected to an EDS server %d times, want 2", n)
	}

	consul := m.StartOn(machine, "env -u CONSUL_HTTP_ADDR HOST=10.0.0.7 ./register '' web 9001 hello")
	m.AwaitEndpoint(consul, m.API(other), "web", m.Addr(machine))

	// One that dies is out at once, and one that leaves is answered.
	gone := func(service string) time.Duration {
		t.Helper()
		began := time.Now()
		must.NoError(t, agent.Await(harness.Context(t), func(ctx context.Context) error {
			s, err := m.API(other).Service(ctx, service)
			if err == nil && len(s.Hosts) > 0 && s.Hosts[0].Served {
				err = fmt.Errorf("%s is still served: %+v", service, s.Hosts)
			}
			return err
		}))
		return time.Since(began)
	}
	must.NoError(t, python.Signal(syscall.SIGKILL))
	if after := gone("shop"); after > 3*time.Second { // its next request to register would be due after 10 s
		t.Errorf("a program that died was out after %s", after)
	}
	must.NoError(t, consul.Stop(harness.Context(t)))
	gone("web")
}
