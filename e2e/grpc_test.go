package e2e

import (
	"context"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/health"
	healthv1 "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/peer"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/e2e/callers"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

// grpcPrograms serve all tests: they cost more to build than what a test does with them.
var grpcPrograms struct {
	sync.Mutex
	built *callers.Programs // nil until a test wants some
}

// programs returns gRPC programs in these languages.
func programs(t *testing.T, languages ...string) *callers.Programs {
	t.Helper()
	grpcPrograms.Lock()
	defer grpcPrograms.Unlock()
	if grpcPrograms.built == nil {
		grpcPrograms.built = mustFunc(callers.Build(t.Context(), sharedDir))(t)
	}
	grpcPrograms.built = mustFunc(grpcPrograms.built.WithLanguages(t.Context(), languages...))(t)
	return grpcPrograms.built
}

// caller is a gRPC program with one channel.
type caller struct {
	*callers.Caller
	h *harness
}

// callerOptions are those of a program that calls payments.
func (h *harness) callerOptions(command []string, flags ...string) callers.Options {
	return callers.Options{
		Command: command, Target: "xds:///payments", Rollcall: h.Binary, Flags: append([]string{"--eds", h.Addresses.XDS}, flags...), Dir: h.t.TempDir(), Log: h.t.Output(),
	}
}

func (h *harness) caller(o callers.Options) caller {
	h.t.Helper()
	c := mustFunc(callers.Start(h.t.Context(), o))(h.t)
	h.t.Cleanup(c.Stop)
	return caller{c, h}
}

// ask makes the client call n times, one after the other.
func (c caller) ask(n int) {
	c.h.t.Helper()
	must(c.h.t, 0, c.StartCalls(n))
}

// seen returns how many calls each backend has answered, and how many ended with each code.
func (c caller) seen() map[string]int {
	c.h.t.Helper()
	return mustFunc(c.ReadResults())(c.h.t)
}

func (c caller) calls(n int) map[string]int {
	c.h.t.Helper()
	c.ask(n)
	return c.seen()
}

// awaitBackends waits until exactly these backends answer.
func (c caller) awaitBackends(backends ...string) {
	c.h.t.Helper()
	c.h.eventually(fmt.Sprintf("calls to %s", backends), func(context.Context) error {
		seen := c.calls(20 * len(backends))
		for name := range seen {
			if !slices.Contains(backends, name) {
				return fmt.Errorf("answered by %v", seen)
			}
		}
		if len(seen) != len(backends) {
			return fmt.Errorf("answered by %v", seen)
		}
		return nil
	})
}

// spread fails the test unless the 500 calls that were asked for went to backends by the weights 1,
// 1 and 8.
func (c caller) spread(a, b, heavy string) {
	c.h.t.Helper()
	if seen := c.seen(); seen[heavy] < 350 || seen[heavy] > 450 || seen[a]+seen[b]+seen[heavy] != 500 {
		c.h.t.Errorf("calls by weight 1, 1, 8: %v", seen)
	}
}

// backend serves gRPC, and says its address in each answer.
func (h *harness) backend() string {
	h.t.Helper()
	lis := mustFunc(net.Listen("tcp", "127.0.0.1:0"))(h.t)
	server := answering(lis.Addr().String(), grpc.ChainUnaryInterceptor(h.called.note))
	go func() { _ = server.Serve(lis) }()
	h.t.Cleanup(server.Stop)
	return lis.Addr().String()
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

// answering says addr in each answer.
func answering(addr string, more ...grpc.ServerOption) *grpc.Server {
	server := grpc.NewServer(append(more, grpc.UnaryInterceptor(func(ctx context.Context, req any, _ *grpc.UnaryServerInfo, next grpc.UnaryHandler) (any, error) {
		_ = grpc.SetHeader(ctx, metadata.Pairs("backend", addr))
		return next(ctx, req)
	}))...)
	healthv1.RegisterHealthServer(server, health.NewServer())
	return server
}

// weighted is the body of a list of endpoints, each with its weight.
func weighted(weights map[string]int) string {
	var hosts []string
	for addr, weight := range weights {
		ip, port, _ := strings.Cut(addr, ":")
		hosts = append(hosts, fmt.Sprintf(`{"ip_address":%q,"port":%s,"tags":{"load_balancing_weight":%d}}`, ip, port, weight))
	}
	return `{"hosts":[` + strings.Join(hosts, ",") + `]}`
}

func TestGRPCProgramsNeedNoProxy(t *testing.T) {
	t.Parallel()
	needNoProxy(t, callers.Go, callers.Python)
}

func needNoProxy(t *testing.T, languages ...string) {
	t.Helper()
	built := programs(t, languages...)
	for _, language := range languages {
		run := func(name string, test func(*harness, []string)) {
			t.Run(language+" programs "+name, func(t *testing.T) {
				t.Parallel()
				test(newHarness(t), built.Callers[language])
			})
		}
		run("follow a service", followsAService)
		run("give a canary its share", givesACanaryItsShare)
		run("use the endpoints of their zone first", usesItsZoneFirst)
		run("fail at once for an unknown service", failsAtOnce)
		if language != callers.Node { // which has no TLS to an EDS server
			run("show their certificate", showsItsCertificate)
		}
		run("report their requests", reportsItsRequests)
		run("are answered by a server that stops", func(h *harness, _ []string) { endsAfterItsCalls(h, built, language) })
		run("work as documented", func(h *harness, _ []string) { worksAsDocumented(h, built, language) })
	}
}

// worksAsDocumented has the program in docs/grpc.md call the sample upstream.
func worksAsDocumented(h *harness, built *callers.Programs, language string) {
	h.eds()
	h.upstream("--service", "payments")
	isAnswered(h, built, language)
}

// isAnswered has that program call the endpoint of payments.
func isAnswered(h *harness, built *callers.Programs, language string) {
	block := map[string]string{callers.Go: "go", callers.Python: "python", callers.Node: "js", callers.Java: "java"}[language]
	source := codeBlockWith(h.t, grpcPage, block, "xds:///")
	file := filepath.Join(h.t.TempDir(), "client."+block)
	must(h.t, 0, os.WriteFile(file, []byte(source), 0o600))
	command := mustFunc(built.PrepareCommand(h.t.Context(), language, file))(h.t)
	h.eventually("an endpoint of payments", func(ctx context.Context) error {
		if payments, err := h.API.Service(ctx, "payments"); err != nil || len(payments.Hosts) == 0 || !payments.Hosts[0].Served {
			return fmt.Errorf("it has %v, %w", payments.Hosts, err)
		}
		return nil
	})
	o := h.callerOptions(command)
	o.Target = ""
	if out, err := callers.Shell(testContext(h.t, 2*waitTimeout), o).CombinedOutput(); err != nil || !strings.Contains(string(out), "SERVING") {
		h.t.Errorf("%v, and the answer is %q", err, out)
	}
}

// The server that docs/reference/applications.md names is in service with nothing but its own words, and stays so while it is checked.
func TestGRPCServerIsRegisteredAsDocumented(t *testing.T) {
	t.Parallel()
	built, h := programs(t, callers.Go), newHarness(t)
	h.Pool = "" // the default, as in the program
	dir := t.TempDir()
	key := mustFunc(exec.CommandContext(t.Context(), h.Binary, "keygen", "gossip").Output())(t)
	must(t, 0, os.WriteFile(filepath.Join(dir, "gossip.key"), key, 0o600))
	h.eds("--gossip-key-file", filepath.Join(dir, "gossip.key"))

	port := mustFunc(localfleet.FreePort())(t)
	source := strings.NewReplacer("127.0.0.1:7946", h.Addresses.Gossip, ":9002", fmt.Sprint(":", port)).Replace(string(mustFunc(os.ReadFile("../examples/programs/payments.go"))(t)))
	must(t, 0, os.WriteFile(filepath.Join(dir, "server.go"), []byte(source), 0o600))
	build := exec.CommandContext(t.Context(), "go", "build", "-trimpath", "-tags", "grpcnotrace", "-o", filepath.Join(dir, "server"), filepath.Join(dir, "server.go"))
	build.Env = append(os.Environ(), "CGO_ENABLED=0") // as rollcall is built: most is in the cache
	if out, err := build.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	server := mustFunc(localfleet.Start(localfleet.Command{Name: "the server", Path: filepath.Join(dir, "server"), Dir: dir, LogFile: filepath.Join(dir, "log")}))(t)
	t.Cleanup(server.Kill)
	awaitLog(t, server, "speaks only HTTP/2")
	time.Sleep(3 * time.Second) // The server must log no warning during several health checks.
	isAnswered(h, built, callers.Go)
	if err := server.Stop(testContext(t, waitTimeout)); err != nil || strings.Contains(server.Log(), "WARN") {
		t.Errorf("%v, and it has logged\n%s", err, server.Log())
	}
}

func followsAService(h *harness, command []string) {
	server := h.eds()
	a, b, c := h.backend(), h.backend(), h.backend()
	h.request(201, "POST", "/edsservice/payments", weighted(map[string]int{a: 1, b: 1, c: 8}))
	client := h.caller(h.callerOptions(command))
	client.awaitBackends(a, b, c)
	client.ask(500)
	client.spread(a, b, c)
	connections := h.called.Len()
	h.request(200, "PUT", "/edsservice/payments?wait=acked", weighted(map[string]int{a: 10, b: 10, c: 80}))
	client.ask(500)
	client.spread(a, b, c)
	if n := h.called.Len() - connections; n > 0 && !slices.Contains(command, callers.Node) { // grpc-js 1.14.7 connects again anyway
		h.t.Errorf("scaled weights cost %d new connections", n)
	}

	client.ask(200) // and on until an endpoint has left
	h.request(200, "PUT", "/edsservice/payments", weighted(map[string]int{a: 1, b: 1}))
	for seen := client.seen(); ; seen = client.calls(200) {
		if seen[a]+seen[b]+seen[c] != 200 {
			h.t.Errorf("calls failed while an endpoint left: %v", seen)
		}
		if seen[c] == 0 {
			break
		}
	}
	client.awaitBackends(a, b)

	server.Kill()
	if seen := client.calls(100); seen[a]+seen[b] != 100 {
		h.t.Errorf("calls failed without an EDS server: %v", seen)
	}
	h.eds()
	h.request(200, "PUT", "/edsservice/payments", weighted(map[string]int{c: 1}))
	client.awaitBackends(c)
	h.request(200, "PUT", "/edsservice/payments", `{"hosts":[]}`)
	h.eventually("calls to no endpoint", func(context.Context) error {
		if seen := client.calls(1); seen[c] > 0 {
			return fmt.Errorf("answered by %v", seen)
		}
		return nil
	})
}

func failsAtOnce(h *harness, command []string) {
	h.eds()
	o := h.callerOptions(command)
	o.Target = "xds:///nosuch:80"
	client := h.caller(o)
	client.calls(0) // it has started
	began := time.Now()
	seen := client.calls(1)
	if took := time.Since(began); took > 14*time.Second || !strings.EqualFold(fmt.Sprint(seen), "map[unavailable:1]") {
		h.t.Errorf("%v after %s: clients give up after 15 s by themselves, and within 1 s if they are answered", seen, took)
	}
}

func showsItsCertificate(h *harness, command []string) {
	dir := h.t.TempDir()
	file := func(name string) string { return filepath.Join(dir, name) }
	if out, err := exec.CommandContext(h.t.Context(), h.Binary, "certs", "init", "--dir", dir, "--host", "127.0.0.1").CombinedOutput(); err != nil {
		h.t.Fatalf("%v\n%s", err, out)
	}
	h.eds("--xds-cert", file("eds.pem"), "--xds-key", file("eds-key.pem"), "--xds-client-ca", file("ca.pem"))
	a := h.backend()
	h.request(201, "POST", "/edsservice/payments", weighted(map[string]int{a: 1}))
	h.caller(h.callerOptions(command, "--tls-ca", file("ca.pem"), "--tls-cert", file("envoy.pem"), "--tls-key", file("envoy-key.pem"))).awaitBackends(a)
}

// reportsItsRequests fails the test unless a program reports its calls, by locality.
func reportsItsRequests(h *harness, command []string) {
	h.eds()
	addr := h.backend()
	ip, port, _ := strings.Cut(addr, ":")
	h.request(201, "POST", "/edsservice/payments", fmt.Sprintf(`{"hosts":[{"ip_address":%q,"port":%s,"tags":{"az":"a"}}]}`, ip, port))
	c := h.caller(h.callerOptions(command))
	h.eventually("the requests that the program reports", func(ctx context.Context) error {
		c.calls(20)
		return h.reported(ctx, "payments", func(s client.Service) bool {
			l := s.Load.Localities
			return len(l) == 1 && l[0].AZ == "a" && l[0].Requests > 10 && s.Load.Requests == l[0].Requests && s.Load.Failed == 0
		})
	})
}
