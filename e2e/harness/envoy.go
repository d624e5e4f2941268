package harness

import (
	"context"
	"fmt"
	"slices"

	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/envoy"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

// AddEnvoy starts an Envoy for the fleet's service, and waits until it serves.
func (h *Fleet) AddEnvoy(api envoy.API, args ...string) *localfleet.Process {
	h.T.Helper()
	if api == envoy.REST {
		args = append(args, "--refresh-delay", "100ms")
	}
	args = h.addTwinFlag(args, api == envoy.REST)
	return must.Get(h.Envoy(Context(h.T), string(api), args...))(h.T)
}

// AddDynamicEnvoy starts an Envoy that gets all services and routes from the EDS server, and waits until it serves.
func (h *Fleet) AddDynamicEnvoy(api envoy.API, args ...string) *localfleet.Process {
	h.T.Helper()
	args = h.addTwinFlag(args, api == envoy.REST)
	p := must.Get(h.StartDynamicEnvoy(string(api), args...))(h.T)
	must.NoError(h.T, p.Await(Context(h.T), h.Admin.Ready))
	return p
}

// AddEnvoyWithBootstrap starts Envoy with a bootstrap file and waits until it serves.
func (h *Fleet) AddEnvoyWithBootstrap(bootstrap string) {
	h.T.Helper()
	p := must.Get(h.StartEnvoyWithBootstrap(bootstrap))(h.T)
	must.NoError(h.T, p.Await(Context(h.T), h.Admin.Ready))
}

// ExtraEnvoy is an Envoy with ports of its own. The embedded Fleet sends requests through that Envoy.
type ExtraEnvoy struct {
	*Fleet
	PID int // The process of Envoy itself, not of rollcall envoy run.
}

// AddExtraEnvoy starts another Envoy that knows only the given EDS server, and waits until it serves.
func (h *Fleet) AddExtraEnvoy(server localfleet.Addresses, api envoy.API, args ...string) ExtraEnvoy {
	h.T.Helper()
	extra := h.ForExtraEnvoy(server)
	return ExtraEnvoy{extra, ChildOf(h.T, extra.AddEnvoy(api, args...).PID())}
}

// ForExtraEnvoy returns a fleet that uses the given EDS server and its twin, and has ports for an Envoy of its own.
func (h *Fleet) ForExtraEnvoy(server localfleet.Addresses) *Fleet {
	h.T.Helper()
	at := FreeAddresses(h.T)
	at.HTTP, at.XDS, at.Gossip = server.HTTP, server.XDS, server.Gossip
	extra := NewAt(h.T, at)
	extra.twin = h.twin
	return extra
}

// AwaitEndpoints waits until Envoy's endpoints are exactly these upstreams. It sends them no requests.
func (h *Fleet) AwaitEndpoints(us ...*localfleet.Upstream) {
	h.T.Helper()
	want := PortsOf(us)
	h.Eventually("envoy's hosts", func(ctx context.Context) error {
		got, err := h.Admin.HostPorts(ctx, localfleet.Backend)
		if err == nil && !slices.Equal(got, want) {
			err = fmt.Errorf("envoy has %v, want %v", got, want)
		}
		return err
	})
}

// AwaitEndpointCount waits until Envoy has n endpoints.
func (h *Fleet) AwaitEndpointCount(n int) {
	h.T.Helper()
	h.Eventually(fmt.Sprintf("envoy has %d hosts", n), func(ctx context.Context) error {
		ports, err := h.Admin.HostPorts(ctx, localfleet.Backend)
		if err == nil && len(ports) != n {
			err = fmt.Errorf("it has %v", ports)
		}
		return err
	})
}

// AwaitHealthyCount waits until a cluster of Envoy has the given number of healthy endpoints.
func (h *Fleet) AwaitHealthyCount(cluster string, want int) {
	h.T.Helper()
	h.Eventually(fmt.Sprintf("Envoy has %d endpoints of %s", want, cluster), func(ctx context.Context) error {
		addrs, err := h.Admin.HealthyAddrs(ctx, cluster)
		if err == nil && len(addrs) != want {
			err = fmt.Errorf("it has %v", addrs)
		}
		return err
	})
}

// AwaitRemoval waits until Envoy has removed the endpoint on u's port.
func (h *Fleet) AwaitRemoval(u *localfleet.Upstream) {
	h.T.Helper()
	h.Eventually("Envoy removes an endpoint", func(ctx context.Context) error {
		ports, err := h.Admin.HostPorts(ctx, localfleet.Backend)
		if err == nil && slices.Contains(ports, u.Port) {
			err = fmt.Errorf("envoy still has port %d", u.Port)
		}
		return err
	})
}

// AwaitWeight waits until Envoy has the endpoint on u's port with this weight.
func (h *Fleet) AwaitWeight(u *localfleet.Upstream, weight int) {
	h.T.Helper()
	h.Eventually("the weight in envoy", func(ctx context.Context) error {
		var dump struct {
			Clusters []struct {
				Name  string `json:"name"`
				Hosts []struct {
					Weight  int `json:"weight"`
					Address struct {
						Socket struct {
							Port int `json:"port_value"`
						} `json:"socket_address"`
					} `json:"address"`
				} `json:"host_statuses"`
			} `json:"cluster_statuses"`
		}
		if err := localfleet.NewAPI(h.Addresses.Admin).Get(ctx, "/clusters?format=json", &dump); err != nil {
			return err
		}
		for _, c := range dump.Clusters {
			for _, host := range c.Hosts {
				if c.Name == localfleet.Backend && host.Address.Socket.Port == u.Port && host.Weight == weight {
					return nil
				}
			}
		}
		return fmt.Errorf("no host on port %d with weight %d", u.Port, weight)
	})
}
