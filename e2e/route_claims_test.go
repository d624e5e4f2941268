package e2e

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"net/netip"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/uuid"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/envoy"
	words "github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/gossip"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

// claimant is a member that announces "SERVICE ROUTE ROUTE", and the address of an endpoint that
// nothing checks.
func (h *harness) claimant(port int, claims string) (routes []string) {
	h.t.Helper()
	service, rest, _ := strings.Cut(claims, " ")
	m := words.Member{
		ID: uuid.New(), Role: words.RoleUpstream, Started: time.Now(), Version: words.FormatVersion, Service: service, Probe: words.Probe{Kind: words.ProbeNone},
		Endpoint: words.Endpoint{Addr: netip.AddrPortFrom(netip.AddrFrom4([4]byte{127, 0, 0, 1}), uint16(port)), Weight: 1, Health: words.Healthy},
	}
	for s := range strings.FieldsSeq(rest) {
		r, err := words.ParseRoute(s)
		must(h.t, r, err)
		m.Routes = append(m.Routes, r)
		routes = append(routes, fmt.Sprintf("%s%s %s", r.Host, r.Prefix, service))
	}
	p, err := gossip.Start(gossip.Options{
		Member: m, Fleet: h.Pool, Bind: netip.MustParseAddrPort("127.0.0.1:0"), Seeds: []string{h.Addresses.Gossip}, Logger: slog.New(slog.DiscardHandler),
	})
	must(h.t, p, err)
	h.t.Cleanup(func() { _ = p.Close() })
	return routes
}

// routesOfEnvoy are "HOSTPATH SERVICE", by Envoy's own account.
func (h *harness) routesOfEnvoy(ctx context.Context) (list []string, err error) {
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
	t.Parallel()
	lines := mustFunc(os.ReadFile("../eds/internal/xds/routing/testdata/claims.txt"))(t)
	h := newHarness(t)
	h.eds()
	h.dynamicEnvoy(envoy.DeltaADS)
	var want []string
	for i, line := range strings.Split(strings.TrimSpace(string(lines)), "\n") {
		want = append(want, h.claimant(20_000+i, line)...)
	}
	h.eventually("all claims are in Envoy's configuration", func(ctx context.Context) error {
		has, err := h.routesOfEnvoy(ctx)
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
	c := mustFunc(client.New(client.Options{Servers: []string{h.Addresses.HTTP}}))(t)
	h.eventually("Envoy has acknowledged everything", func(ctx context.Context) error {
		got, err := c.Clients(ctx, client.FollowerQuery{})
		if err != nil || len(got.Value) != 1 || len(got.Value[0].Resources) != 3 {
			return fmt.Errorf("clients are %+v, %w", got.Value, err)
		}
		for _, r := range got.Value[0].Resources {
			if got.Value[0].NACK != nil || len(r.Refused) > 0 || r.Acked != r.Sent {
				return fmt.Errorf("of %s it has refused %q: %s, %+v", r.Type, r.Refused, r.Reason, got.Value[0].NACK)
			}
		}
		return nil
	})
}

func TestServiceGetsTheRoutesThatItClaimsAndNoneOfAnother(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	server := h.eds()
	h.dynamicEnvoy(envoy.ADS)
	shop := h.upstream("--service", "shop", "--route", "Shop.example.org/api", "--route", "www.example.org")
	h.awaitServiceUpstreams("www.example.org", shop)
	for path, status := range map[string]int{"/api": 200, "/api/v1": 200, "/apis": 404, "/API": 404, "/": 404} {
		if a := h.Client.WithHost("shop.example.ORG:8080").WithPath(path).Get(testContext(t, waitTimeout)); a.Status != status {
			t.Errorf("%s: status %d, want %d", path, a.Status, status)
		}
	}

	h.upstream("--service", "cart", "--route", "shop.example.org/api")
	h.counts("rollcall_route_conflicts", 1)
	h.awaitLogLine(server, "route claim rejected", "route=shop.example.org/api", "service=cart")
	h.awaitOutput(0, []string{"shop has shop.example.org/api already"}, "routes")
	if a := h.Client.WithHost("shop.example.org").WithPath("/api/cart").Get(testContext(t, waitTimeout)); a.ID() != shop.ID {
		t.Errorf("status %d, body %q, want %s", a.Status, a.Body, shop.ID)
	}

	differs := h.upstream("--service", "shop", "--protocol", "h2")
	h.counts(`rollcall_members_refused{cause="protocol"}`, 1)
	const reason = "it uses h2, but its service uses http1"
	h.awaitOutput(0, []string{reason}, "hosts", "shop")
	h.awaitOutput(0, []string{"is down: " + reason}, "why", "shop", fmt.Sprintf("127.0.0.1:%d", differs.Port))
	h.awaitLogLine(differs.Process, reason)
	h.awaitServiceUpstreams("shop", shop)
	h.awaitOutput(0, []string{"h2", "acknowledged by every Envoy"}, "protocol", "shop", "h2", "--wait")
	h.awaitServiceUpstreams("shop", shop, differs)
}

// Members with another protocol wait until the last endpoint leaves that has the service's, however many
// they are; above all those that never work.
func TestServiceChangesItsProtocolWithoutAFailure(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	h.eds()
	h.dynamicEnvoy(envoy.DeltaADS)
	old := h.upstream("--service", "shop")
	h.awaitServiceUpstreams("shop", old)
	load := h.loadOn("shop")
	var broken []*localfleet.Process
	for range 2 {
		broken = append(broken, h.command(t.TempDir(), "register", "--service", "shop", "--protocol", "h2", "--address", localfleet.LoopbackAddr(mustFunc(localfleet.FreePort())(t)),
			"--health", "exec:true", "--join", h.Addresses.Gossip, "--fleet", h.Pool))
	}
	h.counts(`rollcall_members_refused{cause="protocol"}`, 2)
	next := h.upstream("--service", "shop", "--protocol", "h2")
	h.counts(`rollcall_members_refused{cause="protocol"}`, 3)
	h.awaitServiceUpstreams("shop", old)
	for _, p := range broken {
		must(t, 0, p.Stop(testContext(t, waitTimeout)))
	}
	must(t, 0, old.Stop(testContext(t, waitTimeout)))
	h.awaitServiceUpstreams("shop", next)
	last := h.upstream("--service", "shop")
	h.counts(`rollcall_members_refused{cause="protocol"}`, 1)
	must(t, 0, next.Stop(testContext(t, waitTimeout)))
	h.awaitServiceUpstreams("shop", last)
	h.assertNoFailures(load)
}
