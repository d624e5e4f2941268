package e2e

import (
	"context"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/health"
	healthv1 "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/peer"

	"github.com/rollcall-fleet/rollcall/e2e/callers"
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
