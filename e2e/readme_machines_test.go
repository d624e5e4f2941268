package e2e

import (
	"context"
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/rollcall-fleet/rollcall/e2e/harness/netns"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
	"github.com/rollcall-fleet/rollcall/internal/testutil/prereq"
)

// readmeHosts are the machines in the manual, each with the default ports for itself. Their
// addresses can be reached by other machines, so that flags which are missing there cause
// errors here, too.
type readmeHosts struct {
	t       *testing.T
	network *netns.Net
	home    string
	index   map[string]int // hosts by their address in the manual
	renames *strings.Replacer
}

func newReadmeHosts(t *testing.T, addrs ...string) *readmeHosts {
	t.Helper()
	prereq.NetworkNamespaces(t)
	network := mustFunc(netns.New(testContext(t, waitTimeout), len(addrs)))(t)
	t.Cleanup(func() {
		if err := network.Close(); err != nil {
			t.Error(err)
		}
	})
	m := &readmeHosts{t: t, network: network, home: t.TempDir(), index: make(map[string]int)}
	var renames []string
	for i, addr := range addrs {
		m.index[addr] = i
		renames = append(renames, addr, network.Addr(i))
	}
	m.renames = strings.NewReplacer(renames...)
	return m
}

// addr returns the address of a host in the manual.
func (m *readmeHosts) addr(host string) string { return m.network.Addr(m.index[host]) }

// line returns the command in the manual that begins with prefix, with the addresses used here.
func (m *readmeHosts) line(prefix string) string {
	m.t.Helper()
	for _, page := range []string{startPage, programsPage, applicationsReference, registrationReference} {
		for _, line := range commandsOf(m.t, page) {
			if strings.HasPrefix(line, prefix) {
				return m.renames.Replace(line)
			}
		}
	}
	return m.renames.Replace(commandsStarting(m.t, ownKeysReference, prefix)[0])
}

// startOn runs a command line on a host.
func (m *readmeHosts) startOn(host, line string) *localfleet.Process {
	m.t.Helper()
	program, args := m.network.Command(m.index[host], "", "")
	own := "env XDG_STATE_HOME=" + filepath.Join(m.home, host) // the rest of the folder is the same on all hosts, as after copying
	return terminal(m.t, m.home, strings.Join(append([]string{program}, args...), " ")+" "+own+" "+m.renames.Replace(line))
}

// api returns the API of an EDS server on a host.
func (m *readmeHosts) api(host string) *localfleet.API {
	return localfleet.NewAPIVia(localfleet.DefaultAddresses().HTTP, m.network.Dialer(m.index[host]))
}

// awaitEndpoint waits, while p runs, until the only host of a service has this address.
func (m *readmeHosts) awaitEndpoint(p *localfleet.Process, api *localfleet.API, service, addr string) {
	m.t.Helper()
	err := p.Await(testContext(m.t, waitTimeout), func(ctx context.Context) error {
		s, err := api.Service(ctx, service)
		if err == nil && (len(s.Hosts) != 1 || s.Hosts[0].IP != addr || !s.Hosts[0].Served) {
			err = fmt.Errorf("want one host that is served, %s, got %+v", addr, s.Hosts)
		}
		return err
	})
	if err != nil {
		m.t.Fatal(err)
	}
}

func TestMachinesWithKeysOfTheirOwn(t *testing.T) {
	t.Parallel()
	m := newReadmeHosts(t, "10.0.0.5", "10.0.0.6", "10.0.0.7", "10.0.0.8")
	for _, prefix := range []string{"(umask 077; rollcall keygen gossip", "rollcall certs init"} {
		if err := terminal(t, m.home, "sh -c '"+m.line(prefix)+"'").Wait(testContext(t, waitTimeout)); err != nil {
			t.Fatal(err)
		}
	}
	var servers []*localfleet.Process
	for _, host := range []string{"10.0.0.5", "10.0.0.6"} {
		p := m.startOn(host, m.line("rollcall eds --gossip "+host))
		if err := p.Await(testContext(t, waitTimeout), m.api(host).Ready); err != nil {
			t.Fatal(err)
		}
		servers = append(servers, p)
	}
	upstream := m.startOn("10.0.0.7", m.line("rollcall upstream -p 8081 --address"))
	for _, host := range []string{"10.0.0.5", "10.0.0.6"} {
		m.awaitEndpoint(upstream, m.api(host), "myservice", m.addr("10.0.0.7"))
	}
	admin := localfleet.NewAdminVia(localfleet.DefaultAddresses().Admin, m.network.Dialer(m.index["10.0.0.8"]))
	envoy := m.startOn("10.0.0.8", m.line("rollcall envoy run --eds"))
	has := func(want int) {
		t.Helper()
		err := envoy.Await(testContext(t, waitTimeout), func(ctx context.Context) error {
			served, err := admin.HealthyAddrs(ctx, localfleet.Backend)
			if err == nil && len(served) != want {
				err = fmt.Errorf("envoy has %v, want %d", served, want)
			}
			return err
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	has(1)
	servers[0].Kill()
	upstream.Kill()
	has(0) // by the second EDS server, whose certificate Envoy trusts
}

func TestProgramOfAnotherMachineIsRegistered(t *testing.T) {
	t.Parallel()
	m := newReadmeHosts(t, "10.0.0.5", "10.0.0.9")
	cache := m.startOn("10.0.0.9", "python3 -m http.server 6379 --bind 10.0.0.9")
	api := m.api("10.0.0.5")
	if err := m.startOn("10.0.0.5", m.line("rollcall eds --allow-address")).Await(testContext(t, waitTimeout), api.Ready); err != nil {
		t.Fatal(err)
	}
	p := m.startOn("10.0.0.5", m.line("rollcall register"))
	m.awaitEndpoint(p, api, "cache", m.addr("10.0.0.9"))
	cache.Kill()
	err := p.Await(testContext(t, waitTimeout), func(ctx context.Context) error {
		s, err := api.Service(ctx, "cache")
		if err == nil && len(s.Hosts) > 0 && s.Hosts[0].Served {
			err = fmt.Errorf("it is still served: %+v", s.Hosts)
		}
		return err
	})
	if err != nil {
		t.Error(err)
	}
	if err := p.Stop(testContext(t, waitTimeout)); err != nil {
		t.Error(err)
	}
}
