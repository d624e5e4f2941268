package status

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/envoy"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

// incidents is a fleet in which something goes wrong, and is put right again. Its service has an endpoint in each of the
// zones a, b and c, and another service has one in b. The second EDS server has no Envoy, as after a restart.
type incidents struct {
	*paged
	in   map[string]*localfleet.Upstream // by zone
	cart *localfleet.Upstream
}

// Who is paged asks any EDS server that lives, or looks at its page. With -v the test says how long that takes.
func TestEachServerReportsTheCauseAndRemedyOfAnIncident(t *testing.T) {
	harness.Parallel(t)
	f := incidents{paged: openPages(harness.NewPair(t)), in: make(map[string]*localfleet.Upstream)}
	f.cart = f.AddUpstream("--service", "cart", "--az", "b")
	f.starts("a", "b", "c")
	// A server that does not know all three endpoints yet would report "1 of 2" instead of "1 of 3".
	f.Pair.AwaitServed(f.Service, len(f.in))
	f.AddEnvoy(envoy.GRPC)
	f.isWell()
	for _, incident := range []struct {
		name string
		play func()
	}{
		{"a third of a service dies", f.thirdDies},
		{"all of it dies", f.allDies},
		{"an endpoint fails every request and passes its check", f.endpointFails},
		{"a zone is cut off", f.zoneFallsSilent},
		{"an Envoy refuses an update", f.envoyRefuses},
		{"the endpoints of a pinned list are gone", f.pinnedAreGone},
		{"a canary is taken back", f.canaryDies},
		{"another EDS server dies", f.otherServerDies},
		{"the server whose page is open dies", f.ownServerFallsSilent},
	} {
		if !t.Run(incident.name, func(sub *testing.T) {
			f.T = sub
			defer func() { f.T = t }()
			incident.play()
			f.isWell()
		}) {
			break
		}
	}
}

func (f incidents) starts(zones ...string) {
	for _, zone := range zones {
		f.in[zone] = f.AddUpstream("--az", zone, "--tag", "version=1")
	}
}

func (f incidents) thirdDies() {
	f.in["a"].Kill()
	f.names(bothServers, "1 of 3 endpoints went down", "rollcall hosts "+f.Service)
	f.starts("a")
}

func (f incidents) allDies() {
	for _, u := range f.in {
		u.Kill()
	}
	f.names(bothServers, f.Service+": 0 of ", "Envoys ask for it", "rollcall hosts "+f.Service)
	f.starts("a", "b", "c")
}

func (f incidents) endpointFails() {
	var broken atomic.Bool
	program := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if broken.Load() && r.URL.Path != "/healthz" {
			w.WriteHeader(http.StatusInternalServerError)
		}
	}))
	f.T.Cleanup(program.Close)
	bad := program.Listener.Addr().String()
	f.Rollcall("merge", f.Service, bad, "--probe", "--wait")
	load := f.StartLoad()
	broken.Store(true)
	f.names(bothServers, "all requests", bad, "even though its health check passes", "rollcall why "+f.Service+" "+bad)
	broken.Store(false)
	f.isWell()
	load.Stop()
	f.Rollcall("unpin", f.Service)
	for _, api := range f.APIs { // A server that still lists the program when it closes would count it as lost.
		f.Eventually("the server has removed the program", func(ctx context.Context) error {
			var s client.Service
			err := api.Get(ctx, "/edsservice/"+f.Service, &s)
			if err == nil && slices.ContainsFunc(s.Hosts, func(h client.Host) bool { return h.Addr().String() == bad }) {
				err = fmt.Errorf("the endpoints are %+v", s.Hosts)
			}
			return err
		})
	}
}

func (f incidents) zoneFallsSilent() {
	zone := []*localfleet.Upstream{f.in["b"], f.cart}
	for _, u := range zone {
		must.NoError(f.T, u.Signal(syscall.SIGSTOP))
	}
	f.names(bothServers, "zone b", "endpoints have been down", "affected services: cart, "+f.Service, "rollcall hosts")
	for _, u := range zone {
		must.NoError(f.T, u.Signal(syscall.SIGCONT))
	}
}

func (f incidents) envoyRefuses() {
	at := harness.FreeAddresses(f.T)
	boot := f.BootstrapWith("--dynamic", "--api", string(envoy.ADS), "--eds", f.At[0].XDS, "--listen", at.Listener, "--admin", at.Admin)
	node, _ := boot["node"].(map[string]any)
	node["id"], node["metadata"] = "edge-3", map[string]any{"rollcall": map[string]any{"listen": []any{"192.0.2.1:80"}}} // another machine's
	refuses := f.StartRollcall(f.T.TempDir(), "envoy", "run", "--envoy", harness.EnvoyPath, "--bootstrap", f.WriteYAML("refuses.yaml", boot))
	f.names(bothServers, "Envoy edge-3 rejected an update", "192.0.2.1", "rollcall clients")
	refuses.Kill()
}

// A release replaces the endpoint to which a list is pinned.
func (f incidents) pinnedAreGone() {
	pinned := f.in["a"]
	f.Rollcall("pin", f.Service, localfleet.LoopbackAddr(pinned.Port), "--reason", "bad deploy", "--actor", "ann")
	f.starts("a")
	must.NoError(f.T, pinned.Stop(harness.Context(f.T)))
	f.names(bothServers, "every endpoint in the list that ann pinned", "(bad deploy) has been down", "3 other endpoints are healthy", "rollcall unpin "+f.Service)
	f.Rollcall("unpin", f.Service)
}

func (f incidents) canaryDies() {
	canary := f.AddUpstream("--az", "c", "--tag", "version=2")
	f.AwaitUpstreams(f.in["a"], f.in["b"], f.in["c"], canary)
	f.Rollcall("split", f.Service, "version=2", "--ramp", "5%/1h,100%", "--wait")
	canary.Kill()
	takenBack := []string{"version=2 no longer gets traffic: its ramp was rolled back", localfleet.LoopbackAddr(canary.Port), "rollcall hosts " + f.Service}
	f.names(bothServers, takenBack...)
	f.Eventually("gossip has lost the canary", func(ctx context.Context) error {
		s, err := f.API.Service(ctx, f.Service)
		if err == nil && len(s.Hosts) > len(f.in) {
			err = fmt.Errorf("the endpoints are %+v", s.Hosts)
		}
		return err
	})
	f.names(bothServers, takenBack...)
	for _, i := range bothServers {
		f.AwaitCommandAt(i, 5, "status", "repair nothing", "rollcall split "+f.Service+" auto")
	}
	f.Rollcall("split", f.Service, "auto")
	f.AddUpstream("--az", "c") // in the place of the canary
}

func (f incidents) otherServerDies() {
	f.Servers[1].Kill()
	f.names(bothServers[:1], "EDS server "+f.At[1].Gossip, "does not respond", "rollcall members")
	f.leadsToTheOther(1)
	_, port, _ := net.SplitHostPort(f.At[1].HTTP)
	must.NoError(f.T, os.RemoveAll(filepath.Join(f.Dir, "eds-"+port))) // as a container without a volume
	f.Start(1)
	f.isWell()
	f.Eventually("the new server knows how old the state of an endpoint is", func(ctx context.Context) error {
		var since [2]time.Time
		for i, api := range f.APIs {
			s, err := api.Service(ctx, f.Service)
			if err != nil {
				return err
			}
			for _, h := range s.Hosts {
				if h.ID == f.in["a"].ID {
					since[i] = h.Since
				}
			}
		}
		if since[0].IsZero() || since[1].Sub(since[0]).Abs() > time.Second/2 {
			return fmt.Errorf("it is healthy since %s and %s", since[0], since[1])
		}
		return nil
	})
}

// A server whose machine is off closes no connection.
func (f incidents) ownServerFallsSilent() {
	// The other server has just restarted. The page can link to it only after it has loaded a status that lists it.
	must.NoError(f.T, f.pages[0].AwaitText(harness.Context(f.T), "2 EDS servers"))
	must.NoError(f.T, f.Servers[0].Signal(syscall.SIGSTOP))
	silent := []string{"EDS server " + f.At[0].Gossip, "does not respond", "rollcall members"}
	began := time.Now()
	f.leadsToTheOther(0)
	f.T.Logf("its own page after %s", time.Since(began).Round(100*time.Millisecond))
	f.names(bothServers[1:], silent...)
	must.NoError(f.T, f.Servers[0].Signal(syscall.SIGCONT))
}

// leadsToTheOther waits until the page of the i-th server says that it is gone, is no longer green, and links to the other one.
func (f incidents) leadsToTheOther(i int) {
	f.T.Helper()
	must.NoError(f.T, f.pages[i].Until(harness.Context(f.T), fmt.Sprintf(
		"%s && document.querySelector('.truth a')?.href === 'http://%s/' && document.title.startsWith('? no connection') && !document.querySelector('h1.good')",
		hasAll(".truth", []string{"Connection lost", "the server does not answer"}), f.At[1-i].HTTP)))
}
