package routing

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/uuid"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/envoy"
	words "github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/gossip"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

// startClaimant is a member that announces "SERVICE ROUTE ROUTE", and the address of an endpoint that
// nothing checks.
func startClaimant(h *harness.Fleet, port int, claims string) (routes []string) {
	h.T.Helper()
	service, rest, _ := strings.Cut(claims, " ")
	m := words.Member{
		ID: uuid.New(), Role: words.RoleUpstream, Started: time.Now(), Version: words.FormatVersion, Service: service, Probe: words.Probe{Kind: words.ProbeNone},
		Endpoint: words.Endpoint{Addr: netip.AddrPortFrom(netip.AddrFrom4([4]byte{127, 0, 0, 1}), uint16(port)), Weight: 1, Health: words.Healthy},
	}
	for s := range strings.FieldsSeq(rest) {
		r, err := words.ParseRoute(s)
		must.NoError(h.T, err)
		m.Routes = append(m.Routes, r)
		routes = append(routes, fmt.Sprintf("%s%s %s", r.Host, r.Prefix, service))
	}
	p, err := gossip.Start(gossip.Options{
		Member: m, Fleet: h.Pool, Bind: netip.MustParseAddrPort("127.0.0.1:0"), Seeds: []string{h.Addresses.Gossip}, Logger: slog.New(slog.DiscardHandler),
	})
	must.NoError(h.T, err)
	h.T.Cleanup(func() { _ = p.Close() })
	return routes
}

// routesOfEnvoy are "HOSTPATH SERVICE", by Envoy's own account.
func routesOfEnvoy(ctx context.Context, h *harness.Fleet) (list []string, err error) {
	var dump struct {
		Configs []struct {
			Config struct {
				Hosts []struct {
					Domains []string
					Routes  []struct {
						Match struct {
							Path string `json:"path_separated_prefix"`
						}
						Route struct{ Cluster string }
					}
				} `json:"virtual_hosts"`
			} `json:"route_config"`
		}
	}
	err = localfleet.NewAPI(h.Addresses.Admin).Get(ctx, "/config_dump?resource=dynamic_route_configs", &dump)
	for _, c := range dump.Configs {
		for _, host := range c.Config.Hosts {
			for _, r := range host.Routes {
				list = append(list, fmt.Sprintf("%s%s %s", strings.Join(host.Domains, ","), cmp.Or(r.Match.Path, "/"), r.Route.Cluster))
			}
		}
	}
	return slices.Compact(list), err
}

// Envoy takes or rejects the hosts of all services together, so that one that it rejects would freeze
// the routes of all. The fuzz test of what members may announce has the same list.
func TestEnvoyAcceptsTheHardestClaimsThatMembersMayMake(t *testing.T) {
	harness.Parallel(t)
	lines := harness.ReadFile(t, "eds/internal/xds/routing/testdata/claims.txt")
	h := harness.New(t)
	h.AddEDS()
	h.AddDynamicEnvoy(envoy.DeltaADS)
	var want []string
	for i, line := range strings.Split(strings.TrimSpace(string(lines)), "\n") {
		want = append(want, startClaimant(h, 20_000+i, line)...)
	}
	h.Eventually("all claims are in Envoy's configuration", func(ctx context.Context) error {
		has, err := routesOfEnvoy(ctx, h)
		if err != nil {
			return err
		}
		for _, route := range want {
			if !slices.Contains(has, route) {
				return fmt.Errorf("%q is missing", route)
			}
		}
		return nil
	})
	c := must.Get(client.New(client.Options{Servers: []string{h.Addresses.HTTP}}))(t)
	h.Eventually("Envoy has acknowledged everything", func(ctx context.Context) error {
		got, err := c.Clients(ctx, client.FollowerQuery{})
		if err != nil || len(got.Value) != 1 || len(got.Value[0].Resources) != 3 {
			return fmt.Errorf("clients are %+v, %w", got.Value, err)
		}
		for _, r := range got.Value[0].Resources {
			if got.Value[0].NACK != nil || len(r.Refused) > 0 || r.Acked == "" || r.Acked != r.Sent {
				return fmt.Errorf("of %s it has refused %q: %s, %+v", r.Type, r.Refused, r.Reason, got.Value[0].NACK)
			}
		}
		return nil
	})
}

func TestServiceGetsTheRoutesThatItClaimsAndNoneOfAnother(t *testing.T) {
	harness.Parallel(t)
	h := harness.New(t)
	server := h.AddEDS()
	h.AddDynamicEnvoy(envoy.ADS)
	shop := h.AddUpstream("--service", "shop", "--route", "Shop.example.org/api", "--route", "www.example.org")
	h.AwaitServiceUpstreams("www.example.org", shop)
	for path, status := range map[string]int{"/api": 200, "/api/v1": 200, "/apis": 404, "/API": 404, "/": 404} {
		if a := h.Client.WithHost("shop.example.ORG:8080").WithPath(path).Get(harness.Context(t)); a.Status != status {
			t.Errorf("%s: status %d, want %d", path, a.Status, status)
		}
	}

	h.AddUpstream("--service", "cart", "--route", "shop.example.org/api")
	h.AwaitMetric("rollcall_route_conflicts", 1)
	h.AwaitLogLine(server, "route claim rejected", "route=shop.example.org/api", "service=cart")
	h.AwaitOutput(0, []string{"shop has shop.example.org/api already"}, "routes")
	if a := h.Client.WithHost("shop.example.org").WithPath("/api/cart").Get(harness.Context(t)); a.ID() != shop.ID {
		t.Errorf("status %d, body %q, want %s", a.Status, a.Body, shop.ID)
	}

	differs := h.AddUpstream("--service", "shop", "--protocol", "h2")
	h.AwaitMetric(`rollcall_members_refused{cause="protocol"}`, 1)
	const reason = "it uses h2, but its service uses http1"
	h.AwaitOutput(0, []string{reason}, "hosts", "shop")
	h.AwaitOutput(0, []string{"is down: " + reason}, "why", "shop", fmt.Sprintf("127.0.0.1:%d", differs.Port))
	h.AwaitLogLine(differs.Process, reason)
	h.AwaitServiceUpstreams("shop", shop)
	h.AwaitOutput(0, []string{"h2", "acknowledged by every Envoy"}, "protocol", "shop", "h2", "--wait")
	h.AwaitServiceUpstreams("shop", shop, differs)
}

// Members with another protocol wait until the last endpoint leaves that has the service's, however many
// they are; above all those that never work.
func TestServiceChangesItsProtocolWithoutAFailure(t *testing.T) {
	harness.Parallel(t)
	h := harness.New(t)
	h.AddEDS()
	h.AddDynamicEnvoy(envoy.DeltaADS)
	old := h.AddUpstream("--service", "shop")
	h.AwaitServiceUpstreams("shop", old)
	load := h.StartLoadOn("shop")
	var broken []*localfleet.Process
	for range 2 {
		broken = append(broken, h.StartRollcall(t.TempDir(), "register", "--service", "shop", "--protocol", "h2", "--address", localfleet.LoopbackAddr(harness.FreePort(t)),
			"--health", "exec:true", "--join", h.Addresses.Gossip, "--fleet", h.Pool))
	}
	h.AwaitMetric(`rollcall_members_refused{cause="protocol"}`, 2)
	next := h.AddUpstream("--service", "shop", "--protocol", "h2")
	h.AwaitMetric(`rollcall_members_refused{cause="protocol"}`, 3)
	h.AwaitServiceUpstreams("shop", old)
	for _, p := range broken {
		must.NoError(t, p.Stop(harness.Context(t)))
	}
	must.NoError(t, old.Stop(harness.Context(t)))
	h.AwaitServiceUpstreams("shop", next)
	last := h.AddUpstream("--service", "shop")
	h.AwaitMetric(`rollcall_members_refused{cause="protocol"}`, 1)
	must.NoError(t, next.Stop(harness.Context(t)))
	h.AwaitServiceUpstreams("shop", last)
	h.AssertNoFailures(load)
}
