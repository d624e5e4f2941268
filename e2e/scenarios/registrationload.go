package scenarios

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"github.com/google/uuid"
	"golang.org/x/sync/errgroup"

	"github.com/rollcall-fleet/rollcall/e2e/harness/testfleet"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
	"github.com/rollcall-fleet/rollcall/internal/testutil/freeport"
)

// AppGroup simulates many applications in this process, each an HTTP server on its own loopback address. They are not
// registered until Register is called.
type AppGroup struct {
	Addrs   []string
	servers []*http.Server
	serving sync.WaitGroup
}

// NewAppGroup starts n applications, which all respond with the same ID.
func NewAppGroup(n int) (*AppGroup, error) {
	port, err := freeport.Get()
	if err != nil {
		return nil, err
	}
	g, id := new(AppGroup), uuid.NewString()
	for i := range n {
		addr := fmt.Sprintf("127.0.%d.%d:%d", 1+i/250, 1+i%250, port)
		lis, err := net.Listen("tcp", addr)
		if err != nil {
			g.Close()
			return nil, err
		}
		server := &http.Server{ReadHeaderTimeout: time.Minute,
			Handler: http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
				_, _ = io.WriteString(w, id) // This fails only if the client has disconnected.
			})}
		g.Addrs, g.servers = append(g.Addrs, addr), append(g.servers, server)
		g.serving.Go(func() { _ = server.Serve(lis) }) // Serve returns when Close is called.
	}
	return g, nil
}

// Close stops all the applications.
func (g *AppGroup) Close() {
	for _, s := range g.servers {
		_ = s.Close()
	}
	g.serving.Wait()
}

// Register registers every application with an EDS server over HTTP.
func (g *AppGroup) Register(ctx context.Context, api *localfleet.API, service string) error {
	all, ctx := errgroup.WithContext(ctx)
	all.SetLimit(64) // The server batches concurrent registrations.
	for _, addr := range g.Addrs {
		all.Go(func() error {
			_, err := api.Expect(ctx, http.StatusOK, http.MethodPut, RegistrationPath(service, addr), "")
			return err
		})
	}
	return all.Wait()
}

// Renewals describes a load of registration renewals from applications without health checks. Each renewal uses a new
// connection, as it does in most real applications.
type Renewals struct {
	Service            string
	Programs, Requests int // Total numbers of applications and of renewals.
	Rate               int // Renewals per second.
}

// Run registers the applications and then sends the renewals. It returns the CPU time that the server used during the
// renewals, and how long they took to send.
func (r Renewals) Run(
	ctx context.Context,
	api *localfleet.API,
	server *localfleet.Process,
) (used, took time.Duration, err error) {
	send := func(i int) error {
		i %= r.Programs
		target := RegistrationPath(r.Service, fmt.Sprintf("127.0.%d.%d:9", 1+i/250, 1+i%250))
		_, err := api.Expect(ctx, http.StatusOK, http.MethodPut, target, `{"health":"none"}`)
		return err
	}
	sendAll := func(n, rate int) error {
		all := new(errgroup.Group)
		all.SetLimit(64)
		tick := time.NewTicker(time.Second / time.Duration(rate))
		defer tick.Stop()
		for i := range n {
			<-tick.C
			all.Go(func() error { return send(i) })
		}
		return all.Wait()
	}
	// Send the initial registrations as fast as possible. They are not measured.
	if err := sendAll(r.Programs, 100_000); err != nil {
		return 0, 0, err
	}
	before, err := CPUTime(server)
	if err != nil {
		return 0, 0, err
	}
	since := time.Now()
	if err := sendAll(r.Requests, r.Rate); err != nil {
		return 0, 0, err
	}
	after, err := CPUTime(server)
	return after - before, time.Since(since), err
}

// RegistrationRecovery describes a scenario in which an EDS server is killed and restarted while applications are
// registered over HTTP.
type RegistrationRecovery struct {
	Programs        int
	LoseData        bool          // The server's data directory is deleted before the restart.
	Pair            bool          // A second server keeps running.
	ReregisterAfter time.Duration // Delay before the applications register again. Zero means that they do not.
}

// Run runs the scenario in f. It returns how many times Envoy's endpoints changed after the server was killed, and how
// many endpoints Envoy has at the end.
func (r RegistrationRecovery) Run(ctx context.Context, f *testfleet.Fleet) (changes, remaining int, err error) {
	eds, err := f.EDS(ctx)
	if err != nil {
		return 0, 0, err
	}
	var args []string
	var peer *localfleet.API
	if r.Pair {
		second, err := freeport.Addresses()
		if err != nil {
			return 0, 0, err
		}
		if _, err := f.StartEDSAt(second, "--join", f.Addresses.Gossip); err != nil {
			return 0, 0, err
		}
		args, peer = []string{"--join", second.Gossip}, localfleet.NewAPI(second.HTTP)
		if err := localfleet.Eventually(ctx, peer.Ready); err != nil {
			return 0, 0, err
		}
	}
	if _, err := f.Envoy(ctx, "grpc", "--no-retries"); err != nil {
		return 0, 0, err
	}
	programs, err := NewAppGroup(r.Programs)
	if err != nil {
		return 0, 0, err
	}
	defer programs.Close()
	if err := programs.Register(ctx, f.API, f.Service); err != nil {
		return 0, 0, err
	}
	if err := localfleet.Eventually(ctx, func(ctx context.Context) error {
		return checkHealthyCount(ctx, f, r.Programs)
	}); err != nil {
		return 0, 0, err
	}
	if r.Pair { // Registrations reach the other server only after they have been acknowledged.
		if err := r.awaitAllServed(ctx, peer, f.Service); err != nil {
			return 0, 0, err
		}
	}
	before, err := f.Admin.MembershipChanges(ctx, localfleet.Backend)
	if err != nil {
		return 0, 0, err
	}
	eds.Kill()
	if err := r.restartServer(ctx, f, programs, args); err != nil {
		return 0, 0, err
	}
	after, err := f.Admin.MembershipChanges(ctx, localfleet.Backend)
	if err != nil {
		return 0, 0, err
	}
	remaining, err = f.Admin.HealthyCount(ctx, localfleet.Backend)
	return after - before, remaining, err
}

// restartServer restarts the EDS server, waits until it serves all the applications, and then allows time for late
// pushes to arrive.
func (r RegistrationRecovery) restartServer(
	ctx context.Context,
	f *testfleet.Fleet,
	programs *AppGroup,
	args []string,
) error {
	if r.LoseData {
		_, port, _ := net.SplitHostPort(f.Addresses.HTTP)
		if err := os.RemoveAll(filepath.Join(f.Dir, "eds-"+port)); err != nil {
			return err
		}
	}
	if _, err := f.EDS(ctx, args...); err != nil {
		return err
	}
	if r.ReregisterAfter > 0 {
		time.Sleep(r.ReregisterAfter)
		if err := programs.Register(ctx, f.API, f.Service); err != nil {
			return err
		}
	}
	if err := r.awaitAllServed(ctx, f.API, f.Service); err != nil {
		return err
	}
	time.Sleep(restartSettleTime)
	return nil
}

// awaitAllServed waits until an EDS server serves all the applications.
func (r RegistrationRecovery) awaitAllServed(ctx context.Context, api *localfleet.API, service string) error {
	served := fmt.Sprintf("rollcall_endpoints{served=\"true\",service=%q} %d\n", service, r.Programs)
	return localfleet.Eventually(ctx, func(ctx context.Context) error {
		metrics, err := api.Expect(ctx, http.StatusOK, http.MethodGet, "/metrics", "")
		if err == nil && !strings.Contains(metrics, served) {
			err = fmt.Errorf("the server does not serve %d programs", r.Programs)
		}
		return err
	})
}

// checkHealthyCount returns an error unless Envoy has exactly n healthy hosts.
func checkHealthyCount(ctx context.Context, f *testfleet.Fleet, n int) error {
	count, err := f.Admin.HealthyCount(ctx, localfleet.Backend)
	if err == nil && count != n {
		err = fmt.Errorf("envoy has %d hosts, not %d", count, n)
	}
	return err
}
