package harness

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/envoy"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

// Pair is a fleet with two EDS servers, numbered 0 and 1. The methods of the embedded Fleet use server 0.
type Pair struct {
	*Fleet
	At      [2]localfleet.Addresses
	APIs    [2]*localfleet.API
	Servers [2]*localfleet.Process
	Args    [2][]string // The flags with which each server is started and restarted.
}

// NewPair starts two EDS servers with the same flags, and waits until they know each other.
func NewPair(t *testing.T, args ...string) *Pair {
	t.Helper()
	return New(t).PairWith(FreeAddresses(t), args...)
}

// PairWith is like [NewPair] for an existing fleet, with the second server at the given addresses.
func (h *Fleet) PairWith(second localfleet.Addresses, args ...string) *Pair {
	h.T.Helper()
	p := &Pair{Fleet: h, At: [2]localfleet.Addresses{h.Addresses, second}}
	for i, other := range []int{1, 0} {
		p.APIs[i], p.Args[i] = localfleet.NewAPI(p.At[i].HTTP), append([]string{"--join", p.At[other].Gossip}, args...)
		p.Start(i)
	}
	for i := range p.Servers {
		p.AwaitReady(i)
	}
	p.AwaitEachOther()
	return p
}

// Start starts the i-th server without waiting for it.
func (p *Pair) Start(i int) {
	p.T.Helper()
	p.Servers[i] = must.Get(p.StartEDSAt(p.At[i], p.Args[i]...))(p.T)
}

// Restart stops the i-th server with a signal, starts it again, and waits until it is ready.
func (p *Pair) Restart(i int, signal syscall.Signal) {
	p.T.Helper()
	must.NoError(p.T, p.Servers[i].Signal(signal))
	_ = p.Servers[i].Wait(Context(p.T)) // A killed server exits with an error.
	p.Start(i)
	p.AwaitReady(i)
}

// AwaitReady waits until the i-th server is ready.
func (p *Pair) AwaitReady(i int) {
	p.T.Helper()
	must.NoError(p.T, p.Servers[i].Await(Context(p.T), p.APIs[i].Ready))
}

// AwaitEachOther waits until each server of the pair has polled the other.
func (p *Pair) AwaitEachOther() {
	p.T.Helper()
	p.AwaitPeer(p.APIs[0], p.At[1].Gossip)
	p.AwaitPeer(p.APIs[1], p.At[0].Gossip)
}

// AddEnvoyOfBoth starts an Envoy that knows both servers and does not retry requests.
func (p *Pair) AddEnvoyOfBoth(api envoy.API) {
	p.T.Helper()
	second := p.At[1].XDS
	if api == envoy.REST {
		second = p.At[1].HTTP
	}
	p.AddEnvoy(api, "--eds", second, "--no-retries")
}

// AddEnvoyAt starts an Envoy without retries that knows only the i-th server. It returns the parts of an [ExtraEnvoy].
func (p *Pair) AddEnvoyAt(i int) (h *Fleet, pid int) {
	p.T.Helper()
	extra := p.AddExtraEnvoy(p.At[i], envoy.GRPC, "--no-retries")
	return extra.Fleet, extra.PID
}

// AddNamedEnvoyAt starts an Envoy with a node ID that knows only the i-th server, and returns its process ID.
func (p *Pair) AddNamedEnvoyAt(i int, node string) int {
	p.T.Helper()
	return p.AddExtraEnvoy(p.At[i], envoy.DeltaADS, "--node-id", node).PID
}

// ConnectedServer returns which of the two EDS servers Envoy is connected to.
func (p *Pair) ConnectedServer() int {
	p.T.Helper()
	server := -1
	p.Eventually("a server that Envoy follows", func(ctx context.Context) error {
		for i, api := range p.APIs {
			var clients struct{ Clients []struct{ Node string } }
			if err := api.Get(ctx, "/clients", &clients); err == nil && len(clients.Clients) > 0 {
				server = i
				return nil
			}
		}
		return fmt.Errorf("no server has a client")
	})
	return server
}

// Patch changes the override for a host at the i-th server.
func (p *Pair) Patch(i int, host, body string) {
	p.T.Helper()
	_, err := p.APIs[i].Expect(Context(p.T), http.StatusOK, http.MethodPatch, "/edsservice/"+p.Service+"/hosts/"+host, body)
	if err != nil {
		p.T.Fatal(err)
	}
}

// DrainCommand returns a command that drains u and waits only briefly, so that it can be repeated if it times out.
func (p *Pair) DrainCommand(u *localfleet.Upstream) string {
	return fmt.Sprintf("drain %s %s --for 2h --wait-timeout 1s", p.Service, localfleet.LoopbackAddr(u.Port))
}

// AwaitServed waits until a service has n endpoints in service at both servers.
func (p *Pair) AwaitServed(service string, n int) {
	p.T.Helper()
	for _, api := range p.APIs {
		p.Eventually("the number of endpoints in service", HasServedCount(api, service, n))
	}
}

// AwaitOverrides waits until both servers have overrides for exactly these hosts.
func (p *Pair) AwaitOverrides(hosts ...string) {
	p.T.Helper()
	slices.Sort(hosts)
	for i := range p.Servers {
		p.Eventually(fmt.Sprintf("overrides at server %d", i), func(ctx context.Context) error {
			got, err := p.overrides(ctx, i)
			if err == nil && !slices.Equal(got, hosts) {
				err = fmt.Errorf("they are about %v, want %v", got, hosts)
			}
			return err
		})
	}
}

// overrides returns the hosts that have an override at the i-th server.
func (p *Pair) overrides(ctx context.Context, i int) ([]string, error) {
	body, err := p.APIs[i].Expect(ctx, http.StatusOK, http.MethodGet, "/overrides", "")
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

// AwaitCanaryShare waits until the i-th server gives the first group of the split this percentage.
func (p *Pair) AwaitCanaryShare(i int, when string, share float64) {
	p.T.Helper()
	c := must.Get(client.New(client.Options{Servers: []string{p.At[i].HTTP}}))(p.T)
	defer c.Close()
	p.Eventually(fmt.Sprintf("%v %% for the canary %s", share, when), func(ctx context.Context) error {
		s, err := c.Service(ctx, p.Service)
		switch {
		case err != nil:
			return err
		case s.Value.Split == nil && share == 0:
			return nil
		case s.Value.Split == nil || s.Value.Split.Groups[0].Share != share:
			return fmt.Errorf("server %d says %+v", i, s.Value.Split)
		}
		return nil
	})
}

// AwaitCommandAt repeats a command against the i-th server until it has the exit code and prints all the parts.
func (p *Pair) AwaitCommandAt(i, code int, command string, parts ...string) (output string) {
	p.T.Helper()
	return p.awaitOutputAt(p.At[i], code, parts, strings.Fields(command))
}

// AwaitVerdictAt waits until the first line of the status contains a text at each of the given servers. The exit code
// must be 0 if the text is "all is well", and 5 otherwise.
func (p *Pair) AwaitVerdictAt(text string, servers ...int) {
	p.T.Helper()
	want := 5
	if text == "all is well" {
		want = 0
	}
	for _, i := range servers {
		p.Eventually("the status says "+text, func(context.Context) error {
			code, out := Rollcall(p.T, "status", "--server", p.At[i].HTTP)
			if first, _, _ := strings.Cut(out, "\n"); code != want || !strings.Contains(first, text) {
				return fmt.Errorf("server %d: exit code %d:\n%s", i, code, out)
			}
			return nil
		})
	}
}
