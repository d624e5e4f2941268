package discovery

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/envoy"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

// growth is a fleet that grows from nothing to so many services, while its two EDS servers
// restart one after the other.
type growth struct {
	envoy    string // the binary
	api      envoy.API
	services int
	signal   syscall.Signal // that ends an EDS server
}

// One case; TestReleaseDynamicEnvoyFailsNoRequestWhileAFleetGrows has all.
func TestDynamicEnvoyFailsNoRequestWhileAFleetGrows(t *testing.T) {
	harness.Parallel(t)
	growth{harness.EnvoyPath, envoy.DeltaADS, 4, syscall.SIGKILL}.run(t)
}

func (g growth) run(t *testing.T) {
	policy := filepath.Join(t.TempDir(), "policy")
	must.NoError(t, os.WriteFile(policy, []byte("web: [s0, s1, s2, s3, s4, s5, s6, s7, s8, s9]\n"), 0o600))
	p := harness.NewPair(t, "--xds-policy", policy)
	p.Local.Options.Envoy = g.envoy
	p.AddDynamicEnvoy(g.api, "--eds", p.At[1].XDS, "--node-id", "web")
	join := []string{"--join", p.At[0].Gossip, "--join", p.At[1].Gossip}

	var loads []*localfleet.Load
	clusters, routes := []string{}, []string{"split.example/ s0=1 s1=1"}
	services := make([]*localfleet.Upstream, g.services)
	for i := range services {
		name := fmt.Sprintf("s%d", i)
		services[i] = p.AddUpstream(append(join, "--service", name, "--route", name+".example/api", "--route", "www."+name+".example")...)
		p.AwaitServiceUpstreams(name, services[i])
		p.AwaitPathUpstreams(name+".example", "/api/x", services[i])
		p.AwaitPathUpstreams("www."+name+".example", "/", services[i])
		clusters = append(clusters, name)
		routes = append(routes, name+"/ "+name, name+".example/api "+name, "www."+name+".example/ "+name)
		switch i {
		case 0:
			p.AddUpstream(append(join, "--service", "secret", "--route", "secret.example")...)
		case 1:
			loads = append(loads, p.StartLoadOn("s0"), p.StartLoadOn("www.s1.example"))
			p.Rollcall("route", "set", "split.example", "s0=1", "s1=1")
			p.Rollcall("lb-policy", "s0", "random")
			clusters[0] = "s0 RANDOM"
		case 2, g.services - 1:
			server := min(i-2, 1)
			p.Restart(server, g.signal)
		}
	}
	thief := p.AddUpstream(append(join, "--service", "s1", "--route", "s0.example/api", "--route", "s0/x")...)
	p.AwaitServiceUpstreams("s1", services[1], thief)
	p.AwaitPathUpstreams("s0.example", "/api/x", services[0])
	p.AwaitPathUpstreams("s0", "/x", services[0])
	p.AwaitPathUpstreams("split.example", "/", services[0], services[1], thief)
	p.AwaitServiceResponse("secret.example", http.StatusNotFound, harness.NoRouteText)
	slices.SortFunc(routes, func(a, b string) int { return strings.Compare(hostOf(a), hostOf(b)) })
	p.AwaitConfig(clusters, routes...)

	second := p.AddUpstream(append(join, "--service", "s0")...)
	p.AwaitServiceUpstreams("s0", services[0], second)
	must.NoError(t, services[0].Stop(harness.Context(t)))
	p.AwaitServiceUpstreams("s0", second)
	for _, load := range loads {
		p.AssertNoFailures(load)
	}
	const wrong = "/stats?filter=update_rejected|init_fetch_timeout&usedonly" // no cluster waited for its endpoints in vain
	if stats, err := localfleet.NewAPI(p.Addresses.Admin).Expect(t.Context(), http.StatusOK, http.MethodGet, wrong, ""); strings.TrimSpace(stats) != "" || err != nil {
		t.Errorf("Envoy counts %s, error %v", stats, err)
	}
}

func hostOf(route string) string {
	host, _, _ := strings.Cut(route, "/")
	return host
}
