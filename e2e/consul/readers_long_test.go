package consul

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/e2e/harness/testfleet"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
	"github.com/rollcall-fleet/rollcall/internal/testutil/prereq"
)

// noInstance stands for the requests that a proxy answers with an error of its own.
const noInstance = "no instance"

// readerScenario has one service on two machines, which are two loopback addresses. Each instance of the service is
// registered both with Consul and with rollcall, and each of those has its own proxies.
type readerScenario struct {
	*harness.Fleet
	consul, rollcall discoverySystem
}

// discoverySystem is either Consul or rollcall.
type discoverySystem struct {
	name       string
	apis       map[string]*localfleet.API // Where the applications of each machine register.
	http, dns  string                     // The addresses that proxies query.
	dnsDomain  string
	proxyAddrs map[string]string // By the proxy's name.
}

var scenarioMachines = []string{"127.0.0.2", "127.0.0.3"}

// scenarioInstance is one run of the application. It responds to requests with its name, even while its check fails.
type scenarioInstance struct {
	machine    string
	failsCheck atomic.Bool
	server     *http.Server
}

func TestReleaseTraefikAndCaddyReachTheSameInstancesAsWithConsul(t *testing.T) {
	harness.Parallel(t)
	prereq.Program(t, "caddy", "caddy")
	s := &readerScenario{Fleet: harness.New(t)}
	s.consul, s.rollcall = s.startConsul(), s.startRollcall()
	// The port to which an instance moves is the lower one, so that a leftover entry for the old port would be listed last.
	ports := []int{harness.FreePort(t), harness.FreePort(t)}
	port, otherPort := slices.Max(ports), slices.Min(ports)

	a, b := s.startInstance("a1", scenarioMachines[0], port), s.startInstance("b1", scenarioMachines[1], port)
	s.startTraefik("Traefik")
	s.startCaddy("Caddy", "1s")
	s.compare("two machines with equal IDs", "a1", "b1")

	a.failsCheck.Store(true)
	s.compare("the first instance fails its check", "b1")
	a.failsCheck.Store(false)
	b.failsCheck.Store(true)
	s.compare("the second instance fails its check", "a1")
	b.failsCheck.Store(false)
	s.compare("both pass again", "a1", "b1")

	must.NoError(t, a.server.Close())
	s.compare("a crash", "b1")
	a = s.startInstance("a2", a.machine, port)
	s.compare("a restart after the crash", "a2", "b1")

	s.send(b.machine, "maintenance/"+s.Service+"?enable=true&reason=deploy", "")
	s.compare("maintenance", "a2")
	s.send(b.machine, "maintenance/"+s.Service+"?enable=false", "")
	s.compare("the end of maintenance", "a2", "b1")

	// This Caddy keeps the SRV records from before the restart, and resolves their targets for each connection.
	const cachingCaddy = "Caddy with cached SRV records"
	s.startCaddy(cachingCaddy, "1h")
	s.compare("another proxy has started", "a2", "b1")
	s.stopInstance(a)
	a = s.startInstance("a3", a.machine, port)
	s.compare("a restart in place", "a3", "b1")
	delete(s.consul.proxyAddrs, cachingCaddy)
	delete(s.rollcall.proxyAddrs, cachingCaddy)

	// Traefik watches only Consul's lists of services and checks, so it notices a new port only if a check changes too.
	must.NoError(t, b.server.Close())
	s.compare("a crash on the other machine", "a3")
	b = s.startInstance("b2", b.machine, otherPort)
	s.compare("a restart on another port", "a3", "b2")

	s.send(a.machine, "deregister/"+s.Service, "")
	s.compare("a deregistration while the instance still runs", "b2")
	s.send(b.machine, "deregister/"+s.Service, "")
	s.compare("the last deregistration", noInstance)
	for _, system := range s.systems() {
		s.Eventually(system.name+" no longer lists the service", func(ctx context.Context) error {
			var services map[string][]string
			err := system.apis[a.machine].Get(ctx, "/v1/catalog/services", &services)
			if _, isListed := services[s.Service]; isListed {
				return fmt.Errorf("the catalog has %v", services)
			}
			return err
		})
	}
}

func (s *readerScenario) systems() []discoverySystem { return []discoverySystem{s.consul, s.rollcall} }

// compare waits until the requests through every proxy of both systems reach exactly the given instances. Consul goes
// first, so a failure there means that the expectation is wrong, and a failure at rollcall means that the two differ.
func (s *readerScenario) compare(step string, want ...string) {
	s.T.Helper()
	for _, system := range s.systems() {
		for proxy, addr := range system.proxyAddrs {
			s.Eventually(fmt.Sprintf("%s: %s with %s", step, proxy, system.name), func(ctx context.Context) error {
				got, err := s.reachedInstances(ctx, addr)
				if err == nil && !slices.Equal(got, want) {
					err = fmt.Errorf("requests reach %q, want %q", got, want)
				}
				return err
			})
		}
	}
	s.T.Logf("%s: requests reach %q with both", step, want)
}

// reachedInstances returns the sorted names of the instances that answer through a proxy. Caddy chooses at random, so it
// takes 30 requests to make it unlikely that one of two instances is missed.
func (s *readerScenario) reachedInstances(ctx context.Context, proxyAddr string) ([]string, error) {
	client := testfleet.NewClient(proxyAddr, true).WithHost(s.Service)
	defer client.Close()
	reached := make(map[string]bool)
	for range 30 {
		switch answer := client.Get(ctx); {
		case answer.Err != nil:
			return nil, answer.Err
		case answer.Status == http.StatusOK:
			reached[answer.Body] = true
		default:
			reached[noInstance] = true
		}
	}
	return slices.Sorted(maps.Keys(reached)), nil
}

// startInstance starts the application and registers it. It sets no ID, so the ID is the service's name.
func (s *readerScenario) startInstance(name, machine string, port int) *scenarioInstance {
	s.T.Helper()
	in := &scenarioInstance{machine: machine}
	in.server = &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/health" && in.failsCheck.Load() {
			w.WriteHeader(http.StatusServiceUnavailable)
		}
		_, _ = io.WriteString(w, name)
	})}
	listener := must.Get(net.Listen("tcp", net.JoinHostPort(machine, strconv.Itoa(port))))(s.T)
	stopped := make(chan error)
	go func() { stopped <- in.server.Serve(listener) }()
	s.T.Cleanup(func() {
		_ = in.server.Close()
		<-stopped
	})
	s.send(machine, "register", fmt.Sprintf(`{"Name":%q,"Address":%q,"Port":%d,"Check":{"HTTP":"http://%s/health","Interval":"1s"}}`,
		s.Service, machine, port, listener.Addr()))
	return in
}

// stopInstance shuts the application down as Consul's clients do.
func (s *readerScenario) stopInstance(in *scenarioInstance) {
	s.T.Helper()
	s.send(in.machine, "deregister/"+s.Service, "")
	must.NoError(s.T, in.server.Close())
}

// send sends a request from a machine to a path below /v1/agent/service/ of both systems.
func (s *readerScenario) send(machine, path, body string) {
	s.T.Helper()
	for _, system := range s.systems() {
		_, err := system.apis[machine].Expect(harness.Context(s.T), http.StatusOK, http.MethodPut, "/v1/agent/service/"+path, body)
		must.NoError(s.T, err)
	}
}

// startConsul starts a Consul agent on each machine. The first is also the server.
func (s *readerScenario) startConsul() discoverySystem {
	s.T.Helper()
	program := harness.FetchCondaBinary(s.T, "consul")
	port := func() int { return harness.FreePort(s.T) }
	httpPort, dnsPort, serverPort, gossipPort := port(), port(), port(), port()
	at := func(machine string, port int) string { return net.JoinHostPort(machine, strconv.Itoa(port)) }
	server := scenarioMachines[0]
	system := discoverySystem{
		name: "Consul", http: at(server, httpPort), dns: at(server, dnsPort), dnsDomain: "service.consul",
		apis: make(map[string]*localfleet.API), proxyAddrs: make(map[string]string),
	}
	config := fmt.Sprintf("disable_update_check=true ports{http=%d dns=%d server=%d serf_lan=%d serf_wan=-1 grpc=-1}",
		httpPort, dnsPort, serverPort, gossipPort)
	for i, machine := range scenarioMachines {
		args := []string{"agent", "-bind", machine, "-client", machine, "-node", fmt.Sprint("machine-", i), "-hcl", config}
		if machine == server {
			args = append(args, "-dev")
		} else {
			args = append(args, "-data-dir", "DIR/data", "-join", at(server, gossipPort))
		}
		s.StartConfigured(program, "", args...)
		api := localfleet.NewAPI(at(machine, httpPort))
		s.Eventually("the Consul agent at "+machine+" is in the catalog", func(ctx context.Context) error {
			var nodes []struct{ Address string }
			err := api.Get(ctx, "/v1/catalog/nodes", &nodes)
			if err == nil && len(nodes) <= i {
				err = errors.New("it has not registered its node yet")
			}
			return err
		})
		system.apis[machine] = api
	}
	return system
}

// startRollcall starts an EDS server, which tells machines apart by the source address of their requests.
func (s *readerScenario) startRollcall() discoverySystem {
	s.T.Helper()
	system := discoverySystem{
		name: "rollcall", http: s.Addresses.HTTP, dns: localfleet.LoopbackAddr(harness.FreePort(s.T)), dnsDomain: "rollcall",
		apis: make(map[string]*localfleet.API), proxyAddrs: make(map[string]string),
	}
	s.AddEDS("--consul", "--dns", system.dns)
	for _, machine := range scenarioMachines {
		dialer := &net.Dialer{LocalAddr: &net.TCPAddr{IP: net.ParseIP(machine)}}
		system.apis[machine] = localfleet.NewAPIVia(system.http, dialer.DialContext)
	}
	return system
}

// startTraefik starts a Traefik with the manual's example for each system.
func (s *readerScenario) startTraefik(name string) {
	s.T.Helper()
	program := harness.FetchCondaBinary(s.T, "traefik")
	example := string(harness.ReadFile(s.T, "examples/consul/traefik.yaml"))
	for _, system := range s.systems() {
		addr := localfleet.LoopbackAddr(harness.FreePort(s.T))
		config := strings.NewReplacer("127.0.0.1:8000", addr, "127.0.0.1:8080", system.http).Replace(example)
		s.StartConfigured(program, config+"global:\n  checkNewVersion: false\n", "--configFile=FILE")
		system.proxyAddrs[name] = addr
	}
}

// startCaddy starts a Caddy with the manual's example for each system. It does not retry, because that would hide an
// instance that is still listed after it has crashed.
func (s *readerScenario) startCaddy(name, refresh string) {
	s.T.Helper()
	example := string(harness.ReadFile(s.T, "examples/proxies/Caddyfile"))
	for _, system := range s.systems() {
		port := harness.FreePort(s.T)
		config := strings.NewReplacer(
			"127.0.0.1:8003 {", fmt.Sprintf("%s:%d {\n    bind 127.0.0.1", s.Service, port),
			"127.0.0.1:8053", system.dns,
			"_payments._tcp.rollcall", "_"+s.Service+"._tcp."+system.dnsDomain,
			"refresh 1s", "refresh "+refresh,
			"lb_try_duration 2s", "",
		).Replace(example)
		s.StartConfigured("env", "{\n    admin off\n}\n"+config, "XDG_DATA_HOME=DIR", "XDG_CONFIG_HOME=DIR",
			"caddy", "run", "--config", "FILE", "--adapter", "caddyfile")
		system.proxyAddrs[name] = localfleet.LoopbackAddr(port)
	}
}
