package e2e

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/envoy"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

// serverPair is a fleet with two EDS servers; its Envoys know both.
type serverPair struct {
	*harness
	at   [2]localfleet.Addresses
	api  [2]*localfleet.API
	eds  [2]*localfleet.Process
	args [2][]string
}

func newServerPair(t *testing.T, args ...string) *serverPair {
	t.Helper()
	return newHarness(t).pairWith(mustFunc(localfleet.FreeAddresses())(t), args...)
}

// pairWith has the second EDS server at these addresses.
func (h *harness) pairWith(second localfleet.Addresses, args ...string) *serverPair {
	h.t.Helper()
	p := &serverPair{harness: h, at: [2]localfleet.Addresses{h.Addresses, second}}
	for i, other := range []int{1, 0} {
		p.api[i], p.args[i] = localfleet.NewAPI(p.at[i].HTTP), append([]string{"--join", p.at[other].Gossip}, args...)
		p.start(i)
	}
	for i := range p.eds {
		p.ready(i)
	}
	p.awaitEachOther()
	return p
}

func (p *serverPair) start(i int) {
	p.t.Helper()
	p.eds[i] = mustFunc(p.StartEDSAt(p.at[i], p.args[i]...))(p.t)
}

// restart ends the i-th server and starts it again.
func (p *serverPair) restart(i int, signal syscall.Signal) {
	p.t.Helper()
	must(p.t, 0, p.eds[i].Signal(signal))
	_ = p.eds[i].Wait(testContext(p.t, waitTimeout)) // a killed one reports that
	p.start(i)
	p.ready(i)
}

func (p *serverPair) ready(i int) {
	p.t.Helper()
	if err := p.eds[i].Await(testContext(p.t, waitTimeout), p.api[i].Ready); err != nil {
		p.t.Fatal(err)
	}
}

// envoyOfBoth starts an Envoy that knows both servers and does not retry requests.
func (p *serverPair) envoyOfBoth(api envoy.API) {
	p.t.Helper()
	second := p.at[1].XDS
	if api == envoy.REST {
		second = p.at[1].HTTP
	}
	p.envoy(api, "--eds", second, "--no-retries")
}

// patch changes the override for a host at the i-th server.
func (p *serverPair) patch(i int, host, body string) {
	p.t.Helper()
	_, err := p.api[i].Expect(testContext(p.t, waitTimeout), http.StatusOK, http.MethodPatch, "/edsservice/"+p.Service+"/hosts/"+host, body)
	if err != nil {
		p.t.Fatal(err)
	}
}

// overrides returns the hosts that have an override at the i-th server.
func (p *serverPair) overrides(ctx context.Context, i int) ([]string, error) {
	body, err := p.api[i].Expect(ctx, http.StatusOK, http.MethodGet, "/overrides", "")
	if err != nil {
		return nil, err
	}
	var answer struct {
		Overrides []struct {
			Host string `json:"host"`
		} `json:"overrides"`
	}
	if err := json.Unmarshal([]byte(body), &answer); err != nil {
		return nil, fmt.Errorf("%w: %s", err, body)
	}
	var hosts []string
	for _, o := range answer.Overrides {
		hosts = append(hosts, o.Host)
	}
	slices.Sort(hosts)
	return hosts, nil
}

// overridden waits until both servers have overrides for exactly these hosts.
func (p *serverPair) overridden(hosts ...string) {
	p.t.Helper()
	slices.Sort(hosts)
	for i := range p.eds {
		p.eventually(fmt.Sprintf("overrides at server %d", i), func(ctx context.Context) error {
			got, err := p.overrides(ctx, i)
			if err == nil && !slices.Equal(got, hosts) {
				err = fmt.Errorf("they are about %v, want %v", got, hosts)
			}
			return err
		})
	}
}

// hasHosts waits until Envoy has exactly these upstreams.
func (p *serverPair) hasHosts(us ...*localfleet.Upstream) {
	p.t.Helper()
	want := portsOf(us)
	p.eventually("envoy's hosts", func(ctx context.Context) error {
		got, err := p.Admin.HostPorts(ctx, localfleet.Backend)
		if err == nil && !slices.Equal(got, want) {
			err = fmt.Errorf("envoy has %v, want %v", got, want)
		}
		return err
	})
}

// connected returns the server to which an Envoy is connected.
func (p *serverPair) connected() int {
	p.t.Helper()
	at := -1
	p.eventually("a server that envoy is connected to", func(ctx context.Context) error {
		for i, api := range p.api {
			body, err := api.Expect(ctx, http.StatusOK, http.MethodGet, "/clients", "")
			if err != nil {
				return err
			}
			if strings.Contains(body, p.Service) {
				at = i
				return nil
			}
		}
		return fmt.Errorf("there is none")
	})
	return at
}

// The server of an Envoy is killed. Envoy gets new overrides from the other server, which also has
// those made at the first one.
func TestAnEnvoyMovesToAnotherServer(t *testing.T) {
	t.Parallel()
	for _, api := range []envoy.API{envoy.GRPC, envoy.DeltaADS, envoy.REST} {
		t.Run(string(api), func(t *testing.T) {
			t.Parallel()
			p := newServerPair(t)
			a, b, c := p.upstream(), p.upstream(), p.upstream()
			watchedPair{p}.awaitServed(p.Service, 3) // A server rejects an override for a process that it does not know.
			p.envoyOfBoth(api)
			p.hasHosts(a, b, c)
			at := p.connected()
			p.patch(at, a.ID, `{"state":"exclude","reason":"test"}`)
			p.hasHosts(b, c)
			p.overridden(a.ID)
			load := p.load()
			p.eds[at].Kill()
			killed := time.Now()
			p.patch(1-at, b.ID, `{"state":"exclude"}`)
			p.hasHosts(c)
			t.Logf("it follows the other server %s after the kill", time.Since(killed).Round(time.Millisecond))
			awaitAnswers(t, 200, load)
			p.assertNoFailures(load)
		})
	}
}

// Servers are killed under load, one and then both. No request fails, all overrides exist after the
// restart, and Envoy receives changes again.
func TestKilledServersLoseNoRequestAndNoOverride(t *testing.T) {
	t.Parallel()
	p := newServerPair(t)
	a, b, c := p.upstream(), p.upstream(), p.upstream()
	watchedPair{p}.awaitServed(p.Service, 3) // An incomplete first list would count as a change of Envoy's hosts.
	p.envoyOfBoth(envoy.GRPC)
	p.hasHosts(a, b, c)
	load := p.load()
	p.patch(0, a.ID, `{"state":"exclude"}`)
	p.hasHosts(b, c)
	p.eds[0].Kill()
	p.patch(1, "10.9.9.9:80", `{"state":"drain"}`) // stored while the other one is down
	p.start(0)
	p.ready(0)
	p.overridden(a.ID, "10.9.9.9:80")

	p.patch(0, "10.9.9.8:80", `{"state":"drain"}`)
	for i := range p.eds {
		p.eds[i].Kill()
	}
	time.Sleep(2 * time.Second) // This is how long the load runs without any EDS server.
	for i := range p.eds {
		p.start(i)
	}
	for i := range p.eds {
		p.ready(i)
	}
	p.overridden(a.ID, "10.9.9.9:80", "10.9.9.8:80")
	p.patch(1, b.ID, `{"state":"exclude"}`)
	p.hasHosts(c)
	p.assertNoFailures(load)
	if changes := mustFunc(p.Admin.MembershipChanges(testContext(t, waitTimeout), localfleet.Backend))(t); changes > 5 {
		t.Errorf("the hosts of envoy changed %d times: it saw a list that was not the truth", changes)
	}
}
