package e2e

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"syscall"
	"testing"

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
