package e2e

import (
	"context"
	"fmt"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

// Programs of a machine without an EDS server register as on one that has it: they know no address but the usual one on loopback.
func TestProgramsRegisterAtTheAgentOfTheirMachine(t *testing.T) {
	t.Parallel()
	const machine = "10.0.0.7"
	m := newReadmeHosts(t, "10.0.0.5", "10.0.0.6", machine)
	copySamples(t, m.home)
	buildClient(t, m.home, "./register")
	eds := func(host, flags string) *localfleet.Process {
		p := m.startOn(host, "rollcall eds --insecure --consul --gossip "+host+":7946"+flags)
		must(t, 0, p.Await(testContext(t, waitTimeout), m.api(host).Ready))
		return p
	}
	servers := map[string]*localfleet.Process{"10.0.0.5": eds("10.0.0.5", ""), "10.0.0.6": eds("10.0.0.6", " --join 10.0.0.5")}
	agent := m.startOn(machine, "rollcall agent --insecure --containers none --join 10.0.0.5,10.0.0.6 --http 127.0.0.1:8080 --consul-http 127.0.0.1:8500")
	const connected = "connected to an EDS server"
	awaitLog(t, agent, connected)
	first, other := "10.0.0.5", "10.0.0.6"
	if strings.Contains(agent.Log(), "server="+m.addr(other)+":7946") {
		first, other = other, first
	}

	python := m.startOn(machine, "env ADDRESS=10.0.0.7:9000 python3 shop.py")
	m.awaitEndpoint(python, m.api(other), "shop", m.addr(machine))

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
		switch err := m.api(other).Get(ctx, "/edsservice/shop", &s); {
		case err != nil:
			return err
		case len(s.Hosts) != 1 || !s.Hosts[0].Served:
			t.Errorf("it is out of service: %+v", s.Hosts)
		case s.Hosts[0].Registered.Renewed.Before(died):
			return fmt.Errorf("it has not come back: %+v", s.Hosts)
		}
		return nil
	}
	must(t, 0, agent.Await(testContext(t, waitTimeout), renewed))
	awaitLog(t, agent, connected+`" server=`+m.addr(other)+":7946")
	if n := strings.Count(agent.Log(), connected); n != 2 {
		t.Errorf("the agent has connected to an EDS server %d times, want 2", n)
	}

	consul := m.startOn(machine, "env -u CONSUL_HTTP_ADDR HOST=10.0.0.7 ./register '' web 9001 hello")
	m.awaitEndpoint(consul, m.api(other), "web", m.addr(machine))

	// One that dies is out at once, and one that leaves is answered.
	gone := func(service string) time.Duration {
		t.Helper()
		began := time.Now()
		must(t, 0, agent.Await(testContext(t, waitTimeout), func(ctx context.Context) error {
			s, err := m.api(other).Service(ctx, service)
			if err == nil && len(s.Hosts) > 0 && s.Hosts[0].Served {
				err = fmt.Errorf("%s is still served: %+v", service, s.Hosts)
			}
			return err
		}))
		return time.Since(began)
	}
	must(t, 0, python.Signal(syscall.SIGKILL))
	if after := gone("shop"); after > 3*time.Second { // its next request to register would be due after 10 s
		t.Errorf("a program that died was out after %s", after)
	}
	must(t, 0, consul.Stop(testContext(t, waitTimeout)))
	gone("web")
}
