package proxyless

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/e2e/harness/testfleet"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

// readers are programs that follow a service by DNS, with the files in examples/proxies.
type readers struct {
	coredns        int // its ports
	haproxy, caddy string
	log            *localfleet.Process // of HAProxy
}

func startReaders(t *testing.T, h *harness.Fleet, port int) (r readers) {
	t.Helper()
	dir := t.TempDir()
	start := func(name, path, config string, args ...string) *localfleet.Process {
		t.Helper()
		config = strings.ReplaceAll(strings.ReplaceAll(config, "127.0.0.1:8053", localfleet.LoopbackAddr(port)), "payments", h.Service)
		must.NoError(t, os.WriteFile(filepath.Join(dir, name), []byte(config), 0o600))
		p := harness.Start(t, localfleet.Command{Name: name, Path: path, Dir: dir, LogFile: filepath.Join(dir, name+".log"), Args: args, Env: []string{"XDG_DATA_HOME=" + dir, "XDG_CONFIG_HOME=" + dir}})
		return p
	}
	example := func(name string) string { return string(harness.ReadFile(t, "examples/proxies/"+name)) }
	coredns := filepath.Join(dir, "coredns")
	harness.GoBuild(t, "e2e/coredns", coredns)
	r.coredns = harness.FreePort(t)
	start("Corefile", coredns, strings.Replace(example("Corefile"), "rollcall {", fmt.Sprintf("rollcall:%d {\n    bind 127.0.0.1", r.coredns), 1), "-conf", "Corefile")
	r.haproxy = localfleet.LoopbackAddr(harness.FreePort(t))
	r.log = start("haproxy.cfg", "haproxy", strings.Replace(example("haproxy.cfg"), "127.0.0.1:8002", r.haproxy, 1), "-f", "haproxy.cfg")
	r.caddy = localfleet.LoopbackAddr(harness.FreePort(t))
	start("Caddyfile", "caddy", "{\n\tadmin off\n}\n"+strings.Replace(example("Caddyfile"), "127.0.0.1:8003", r.caddy, 1), "run", "--config", "Caddyfile", "--adapter", "caddyfile")
	return r
}

func TestReleaseDNSClientsStopUsingAKilledEndpoint(t *testing.T) {
	harness.Parallel(t)
	h, port := harness.New(t), harness.FreePort(t)
	h.AddEDS("--dns", localfleet.LoopbackAddr(port))
	up := []*localfleet.Upstream{h.AddUpstream(), h.AddUpstream(), h.AddUpstream()}
	r := startReaders(t, h, port)
	served := func() {
		t.Helper()
		for _, addr := range []string{r.haproxy, r.caddy} {
			h.Eventually(fmt.Sprintf("%d upstreams answer through %s", len(up), addr), func(ctx context.Context) error {
				client, ids := testfleet.NewClient(addr, false), []string(nil)
				defer client.Close()
				for _, u := range up {
					ids = append(ids, u.ID)
				}
				return client.ExpectIDs(ctx, ids...)
			})
		}
	}
	for trial := 1; trial <= 5; trial++ {
		served()
		haproxy, caddy := load(t, r.haproxy), load(t, r.caddy)
		killed, dead := time.Now(), up[0]
		dead.Kill()
		up = up[1:]
		losesByDNS(h, port, dead)
		direct := time.Since(killed)
		losesByDNS(h, r.coredns, dead)
		forwarded := time.Since(killed)
		h.Eventually("HAProxy lets go of it", func(context.Context) error {
			if n := strings.Count(r.log.Log(), "entry removed from SRV record"); n < trial {
				return fmt.Errorf("it has removed %d servers", n)
			}
			return nil
		})
		removed := time.Since(killed)
		served()
		t.Logf("after a kill: dig %v, CoreDNS %v, HAProxy %v; last failed request: HAProxy %v, Caddy %v",
			direct, forwarded, removed, lastFailure(haproxy, killed), lastFailure(caddy, killed))
		up = append(up, h.AddUpstream())
	}
}

// load sends requests to a proxy that is no Envoy.
func load(t *testing.T, addr string) *localfleet.Load {
	t.Helper()
	client := testfleet.NewClient(addr, false)
	t.Cleanup(client.Close)
	return localfleet.StartLoad(harness.Context(t), client, 100)
}

// lastFailure stops l, and returns how long after since a request has failed; 0 if none has.
func lastFailure(l *localfleet.Load, since time.Time) time.Duration {
	failed := l.Stop().Failed()
	if len(failed) == 0 {
		return 0
	}
	return failed[len(failed)-1].Sent.Sub(since)
}

// losesByDNS waits until the DNS server at port does not know u. It asks without a pause, to see how soon.
func losesByDNS(h *harness.Fleet, port int, u *localfleet.Upstream) {
	h.T.Helper()
	for ctx := harness.Context(h.T); ; {
		got, err := dig(ctx, port, fmt.Sprintf("_%s._tcp.rollcall", h.Service), "SRV")
		if err == nil && len(got) > 0 && !strings.Contains(strings.Join(got, ""), fmt.Sprintf(" %d 7f000001.", u.Port)) {
			return
		}
		if ctx.Err() != nil {
			h.T.Fatalf("%s is still in DNS: %q, %v", u.ID, got, err)
		}
	}
}
