package proxyless

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/peer"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/e2e/callers"
	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/docs"
	"github.com/rollcall-fleet/rollcall/e2e/harness/grpcapps"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

// assertSpreadByWeight fails the test unless the 500 calls that were asked for went to backends by the weights 1,
// 1 and 8.
func assertSpreadByWeight(c grpcapps.Caller, a, b, heavy string) {
	c.Fleet.T.Helper()
	if seen := c.Results(); seen[heavy] < 350 || seen[heavy] > 450 || seen[a]+seen[b]+seen[heavy] != 500 {
		c.Fleet.T.Errorf("calls by weight 1, 1, 8: %v", seen)
	}
}

// connections are those on which backends were called.
type connections struct{ seen sync.Map }

func (c *connections) note(ctx context.Context, req any, _ *grpc.UnaryServerInfo, next grpc.UnaryHandler) (any, error) {
	if p, ok := peer.FromContext(ctx); ok {
		c.seen.Store(p.Addr.String()+p.LocalAddr.String(), true)
	}
	return next(ctx, req)
}

// Len returns how many there were.
func (c *connections) Len() (n int) {
	c.seen.Range(func(any, any) bool { n++; return true })
	return n
}

func TestGRPCProgramsNeedNoProxy(t *testing.T) {
	harness.Parallel(t)
	needNoProxy(t, callers.Go, callers.Python)
}

func needNoProxy(t *testing.T, languages ...string) {
	t.Helper()
	built := grpcapps.Build(t, languages...)
	for _, language := range languages {
		run := func(name string, test func(*harness.Fleet, []string)) {
			t.Run(language+" programs "+name, func(t *testing.T) {
				harness.Parallel(t)
				test(harness.New(t), built.Callers[language])
			})
		}
		run("follow a service", followsAService)
		run("give a canary its share", givesACanaryItsShare)
		run("use the endpoints of their zone first", usesItsZoneFirst)
		run("fail at once for an unknown service", failsAtOnce)
		run("lose a service that requires a login", losesAProtectedService)
		if language != callers.Node { // which has no TLS to an EDS server
			run("show their certificate", showsItsCertificate)
		}
		run("report their requests", reportsItsRequests)
		run("are answered by a server that stops", func(h *harness.Fleet, _ []string) { endsAfterItsCalls(h, built, language) })
		run("work as documented", func(h *harness.Fleet, _ []string) { worksAsDocumented(h, built, language) })
	}
}

// worksAsDocumented has the program in docs/grpc.md call the sample upstream.
func worksAsDocumented(h *harness.Fleet, built *callers.Programs, language string) {
	h.AddEDS()
	h.AddUpstream("--service", "payments")
	isAnswered(h, built, language)
}

// isAnswered has that program call the endpoint of payments.
func isAnswered(h *harness.Fleet, built *callers.Programs, language string) {
	block := map[string]string{callers.Go: "go", callers.Python: "python", callers.Node: "js", callers.Java: "java"}[language]
	source := docs.CodeBlockWith(h.T, docs.GRPCPage, block, "xds:///")
	file := filepath.Join(h.T.TempDir(), "client."+block)
	must.NoError(h.T, os.WriteFile(file, []byte(source), 0o600))
	command := must.Get(built.PrepareCommand(h.T.Context(), language, file))(h.T)
	h.Eventually("an endpoint of payments", func(ctx context.Context) error {
		if payments, err := h.API.Service(ctx, "payments"); err != nil || len(payments.Hosts) == 0 || !payments.Hosts[0].Served {
			return fmt.Errorf("it has %v, %w", payments.Hosts, err)
		}
		return nil
	})
	o := grpcapps.CallerOptions(h, command)
	o.Target = ""
	if out, err := callers.Shell(harness.ContextFor(h.T, 2*harness.Timeout), o).CombinedOutput(); err != nil || !strings.Contains(string(out), "SERVING") {
		h.T.Errorf("%v, and the answer is %q", err, out)
	}
}

// The server that docs/applications.md names is in service with nothing but its own words, and
// stays so while it is checked.
func TestGRPCServerIsRegisteredAsDocumented(t *testing.T) {
	harness.Parallel(t)
	built, h := grpcapps.Build(t, callers.Go), harness.New(t)
	h.Pool = "" // the default, as in the program
	dir := t.TempDir()
	key := must.Get(exec.CommandContext(t.Context(), h.Binary, "keygen", "gossip").Output())(t)
	must.NoError(t, os.WriteFile(filepath.Join(dir, "gossip.key"), key, 0o600))
	h.AddEDS("--gossip-key-file", filepath.Join(dir, "gossip.key"))

	// This makes dir the directory of a machine that has joined.
	settings := fmt.Appendf(nil, "role: %q\naddress: %q\njoin: [%q]\nserver: [%q]\n",
		"upstream", "127.0.0.1", h.Addresses.Gossip, "http://"+h.Addresses.HTTP)
	must.NoError(t, os.WriteFile(filepath.Join(dir, "machine.yaml"), settings, 0o600))

	source := strings.Replace(string(harness.ReadFile(t, "examples/programs/payments.go")),
		":9002", localfleet.LoopbackAddr(harness.FreePort(t)), 1)
	must.NoError(t, os.WriteFile(filepath.Join(dir, "server.go"), []byte(source), 0o600))
	build := exec.CommandContext(t.Context(), "go", "build", "-trimpath", "-tags", "grpcnotrace", "-o", filepath.Join(dir, "server"), filepath.Join(dir, "server.go"))
	build.Env = append(os.Environ(), "CGO_ENABLED=0") // as rollcall is built: most is in the cache
	if out, err := build.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	server := harness.Start(t, localfleet.Command{
		Name: "the server", Path: filepath.Join(dir, "server"), Dir: dir, Env: []string{"ROLLCALL_JOINED=" + dir},
	})
	harness.AwaitLog(t, server, "speaks only HTTP/2")
	time.Sleep(3 * time.Second) // The server must log no warning during several health checks.
	isAnswered(h, built, callers.Go)
	if err := server.Stop(harness.Context(t)); err != nil || strings.Contains(server.Log(), "WARN") {
		t.Errorf("%v, and it has logged\n%s", err, server.Log())
	}
}

func followsAService(h *harness.Fleet, command []string) {
	server := h.AddEDS()
	var called connections
	counting := grpc.ChainUnaryInterceptor(called.note)
	a, b, c := grpcapps.StartBackend(h, counting), grpcapps.StartBackend(h, counting), grpcapps.StartBackend(h, counting)
	h.Request(201, "POST", "/edsservice/payments", harness.WeightedHosts(map[string]int{a: 1, b: 1, c: 8}))
	client := grpcapps.StartCaller(h, grpcapps.CallerOptions(h, command))
	client.AwaitBackends(a, b, c)
	client.Begin(500)
	assertSpreadByWeight(client, a, b, c)
	connections := called.Len()
	h.Request(200, "PUT", "/edsservice/payments?wait=acked", harness.WeightedHosts(map[string]int{a: 10, b: 10, c: 80}))
	client.Begin(500)
	assertSpreadByWeight(client, a, b, c)
	if n := called.Len() - connections; n > 0 && !slices.Contains(command, callers.Node) { // grpc-js 1.14.7 connects again anyway
		h.T.Errorf("scaled weights cost %d new connections", n)
	}

	client.Begin(200) // and on until an endpoint has left
	h.Request(200, "PUT", "/edsservice/payments", harness.WeightedHosts(map[string]int{a: 1, b: 1}))
	for seen := client.Results(); ; seen = client.Call(200) {
		if seen[a]+seen[b]+seen[c] != 200 {
			h.T.Errorf("calls failed while an endpoint left: %v", seen)
		}
		if seen[c] == 0 {
			break
		}
	}
	client.AwaitBackends(a, b)

	server.Kill()
	if seen := client.Call(100); seen[a]+seen[b] != 100 {
		h.T.Errorf("calls failed without an EDS server: %v", seen)
	}
	h.AddEDS()
	h.Request(200, "PUT", "/edsservice/payments", harness.WeightedHosts(map[string]int{c: 1}))
	client.AwaitBackends(c)
	h.Request(200, "PUT", "/edsservice/payments", `{"hosts":[]}`)
	h.Eventually("calls to no endpoint", func(context.Context) error {
		if seen := client.Call(1); seen[c] > 0 {
			return fmt.Errorf("answered by %v", seen)
		}
		return nil
	})
}

func failsAtOnce(h *harness.Fleet, command []string) {
	eds := h.AddEDS()
	o := grpcapps.CallerOptions(h, command)
	o.Target = "xds:///nosuch:80"
	client := grpcapps.StartCaller(h, o)
	client.Begin(1)
	harness.AwaitLog(h.T, eds, "client connected") // On a busy machine, Java takes many seconds to load its xDS client.
	began := time.Now()
	seen := client.Results()
	if took := time.Since(began); took > 14*time.Second || !strings.EqualFold(fmt.Sprint(seen), "map[unavailable:1]") {
		h.T.Errorf("%v after %s: clients give up after 15 s by themselves, and within 1 s if they are answered", seen, took)
	}
}

func losesAProtectedService(h *harness.Fleet, command []string) {
	h.AddEDS()
	backend := grpcapps.StartBackend(h)
	h.Request(201, "POST", "/edsservice/payments", harness.WeightedHosts(map[string]int{backend: 1}))
	caller := grpcapps.StartCaller(h, grpcapps.CallerOptions(h, command))
	caller.AwaitBackends(backend)
	h.Rollcall("set", "payments", "--forward-auth", "gate/check", "--ahead")
	h.Eventually("the calls fail", func(context.Context) error {
		if seen := caller.Call(10); seen[backend] > 0 {
			return fmt.Errorf("the results are %v", seen)
		}
		return nil
	})
	h.AwaitOutput(5, []string{"no endpoints of payments", "a proxyless gRPC client cannot check"}, "status")
	h.Rollcall("set", "payments", "--forward-auth", "auto")
	caller.AwaitBackends(backend)
}

func showsItsCertificate(h *harness.Fleet, command []string) {
	dir := h.T.TempDir()
	file := func(name string) string { return filepath.Join(dir, name) }
	if out, err := exec.CommandContext(h.T.Context(), h.Binary, "certs", "init", "--dir", dir, "--host", "127.0.0.1").CombinedOutput(); err != nil {
		h.T.Fatalf("%v\n%s", err, out)
	}
	h.AddEDS("--xds-cert", file("eds.pem"), "--xds-key", file("eds-key.pem"), "--xds-client-ca", file("ca.pem"))
	a := grpcapps.StartBackend(h)
	h.Request(201, "POST", "/edsservice/payments", harness.WeightedHosts(map[string]int{a: 1}))
	grpcapps.StartCaller(h, grpcapps.CallerOptions(h, command, "--tls-ca", file("ca.pem"), "--tls-cert", file("envoy.pem"), "--tls-key", file("envoy-key.pem"))).AwaitBackends(a)
}

// reportsItsRequests fails the test unless a program reports its calls, by locality.
func reportsItsRequests(h *harness.Fleet, command []string) {
	h.AddEDS()
	addr := grpcapps.StartBackend(h)
	ip, port, _ := strings.Cut(addr, ":")
	h.Request(201, "POST", "/edsservice/payments", fmt.Sprintf(`{"hosts":[{"ip_address":%q,"port":%s,"tags":{"az":"a"}}]}`, ip, port))
	c := grpcapps.StartCaller(h, grpcapps.CallerOptions(h, command))
	h.Eventually("the requests that the program reports", func(ctx context.Context) error {
		c.Call(20)
		return h.CheckReportedLoad(ctx, "payments", func(s client.Service) bool {
			l := s.Load.Localities
			return len(l) == 1 && l[0].AZ == "a" && l[0].Requests > 10 && s.Load.Requests == l[0].Requests && s.Load.Failed == 0
		})
	})
}
