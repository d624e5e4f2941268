package routing

import (
	"encoding/json"
	"fmt"
	"net/netip"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	clusterv3 "github.com/envoyproxy/go-control-plane/envoy/config/cluster/v3"
	routev3 "github.com/envoyproxy/go-control-plane/envoy/config/route/v3"
	"github.com/google/uuid"

	"github.com/rollcall-fleet/rollcall/eds/internal/override/route"
	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
	"github.com/rollcall-fleet/rollcall/fleet"
)

// claims returns edge cases of services and their routes, in the form "SERVICE ROUTE ROUTE". The end-to-end tests send
// the same cases to a real Envoy.
func claims(t testing.TB) []string {
	t.Helper()
	b, err := os.ReadFile("testdata/claims.txt")
	if err != nil {
		t.Fatal(err)
	}
	return strings.Split(strings.TrimSpace(string(b)), "\n")
}

// announcingMember returns a member that announces a service and its routes, decoded as if it came from gossip.
func announcingMember(n byte, claims string) (*fleet.Member, error) {
	words := strings.Split(claims, " ")
	meta, err := json.Marshal(map[string]any{"v": 1, "r": "upstream", "t": 1, "s": words[0], "a": fmt.Sprintf("10.0.0.%d:80", n), "u": words[1:]})
	if err != nil {
		return nil, err
	}
	m, err := fleet.Decode(meta)
	m.ID, m.Liveness, m.Gossip = uuid.UUID{n}, fleet.Alive, netip.AddrPortFrom(m.Endpoint.Addr.Addr(), 7946)
	return &m, err
}

// tableOf returns the snapshot and the routing table for these members.
func tableOf(t *testing.T, members ...*fleet.Member) (*registry.Snapshot, *Table) {
	t.Helper()
	snap, _ := registry.New(registry.Options{}).Decide(registry.Input{Now: time.Unix(1, 0), Settled: true, Members: members})
	table, err := New(Options{}).Next(snap)
	if err != nil {
		t.Fatalf("a valid announcement was omitted from the table: %v", err)
	}
	return snap, table
}

// FuzzRoute checks that any routes that two services can announce satisfy Envoy's rules, because Envoy accepts or
// rejects all virtual hosts together.
func FuzzRoute(f *testing.F) {
	for _, line := range claims(f) {
		f.Add(line, "shop shop.example.org/api signs.example")
	}
	f.Add("cart shop.example.org/api", "shop shop.example.org/api") // The two services conflict.
	f.Fuzz(func(t *testing.T, one, other string) {
		var members []*fleet.Member
		for i, claims := range []string{one, other} {
			if m, err := announcingMember(byte(i+1), claims); err == nil {
				members = append(members, m)
			}
		}
		snap, table := tableOf(t, members...)
		var clusters, domains, prefixes []string
		for _, r := range table.Clusters.Resources {
			clusters = append(clusters, read(t, r, new(clusterv3.Cluster)).GetName())
		}
		for _, h := range read(t, table.Routes.Resources[0], new(routev3.RouteConfiguration)).GetVirtualHosts() {
			domains = append(domains, h.GetDomains()...)
			for _, r := range forwardingRoutes(h) {
				if to := r.GetRoute().GetCluster(); !slices.Contains(clusters, to) {
					t.Errorf("a route leads to %q, want one of the clusters %q", to, clusters)
				}
				prefixes = append(prefixes, h.GetName()+r.GetMatch().GetPathSeparatedPrefix())
			}
		}
		for i, d := range domains {
			if d != strings.ToLower(d) || strings.Contains(d, "*") || slices.Contains(domains[:i], d) {
				t.Errorf("got the domain %q, want it in lower case, unique and without a wildcard", d)
			}
		}
		if n := len(slices.Compact(prefixes)); n != len(snap.Routes.Rules) {
			t.Errorf("Envoy receives %d routes, want %d", n, len(snap.Routes.Rules))
		}
		for _, m := range members {
			for _, claimed := range m.Routes {
				if !hasRuleOrConflict(snap.Routes, m.Service, claimed) {
					t.Errorf("the claim of %q to %s has neither a rule nor a conflict", m.Service, claimed)
				}
			}
		}
	})
}

// hasRuleOrConflict reports whether the table sends a route to the service that claims it, or lists that claim as a
// conflict.
func hasRuleOrConflict(table *route.Table, service string, claimed fleet.Route) bool {
	isRule := func(r route.Rule) bool { return r.Route == claimed && r.LeadsTo(service) }
	isConflict := func(c route.Conflict) bool { return c.Route == claimed && c.Service == service }
	return slices.ContainsFunc(table.Rules, isRule) || slices.ContainsFunc(table.Conflicts, isConflict)
}

func TestUnusualButValidRoutesAreAcceptedWhenAnnouncedThroughGossip(t *testing.T) {
	var members []*fleet.Member
	for i, line := range claims(t) {
		m, err := announcingMember(byte(i+1), line)
		if err != nil {
			t.Errorf("the announcement %s was rejected: %v", line, err)
		}
		members = append(members, m)
	}
	if snap, _ := tableOf(t, members...); len(snap.Routes.Conflicts) > 0 {
		t.Errorf("got the conflicts %+v, want none", snap.Routes.Conflicts)
	}
}
