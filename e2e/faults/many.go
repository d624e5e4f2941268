package faults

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
	"golang.org/x/sys/unix"

	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

// Crowd is many programs in this process, each at an address of its own. They register when they are told to.
type Crowd struct {
	Addrs   []string
	servers []*http.Server
	serving sync.WaitGroup
}

// NewCrowd starts n programs, which all answer with the same id.
func NewCrowd(n int) (*Crowd, error) {
	port, err := localfleet.FreePort()
	if err != nil {
		return nil, err
	}
	c, id := new(Crowd), uuid.NewString()
	for i := range n {
		addr := fmt.Sprintf("127.0.%d.%d:%d", 1+i/250, 1+i%250, port)
		lis, err := net.Listen("tcp", addr)
		if err != nil {
			c.Close()
			return nil, err
		}
		server := &http.Server{ReadHeaderTimeout: time.Minute, Handler: http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			_, _ = io.WriteString(w, id) // no answer if the client disconnected
		})}
		c.Addrs, c.servers = append(c.Addrs, addr), append(c.servers, server)
		c.serving.Go(func() { _ = server.Serve(lis) }) // until Close
	}
	return c, nil
}

// Close ends all of them.
func (c *Crowd) Close() {
	for _, s := range c.servers {
		_ = s.Close()
	}
	c.serving.Wait()
}

// Register has each of them send its request to an EDS server.
func (c *Crowd) Register(ctx context.Context, api *localfleet.API, service string) error {
	all, ctx := errgroup.WithContext(ctx)
	all.SetLimit(64) // those that come together are decided about together
	for _, addr := range c.Addrs {
		all.Go(func() error {
			_, err := api.Expect(ctx, http.StatusOK, http.MethodPut, Place(service, addr), "")
			return err
		})
	}
	return all.Wait()
}

// Renewals are those of programs that nothing checks. As most programs do, each comes with a connection of its own.
type Renewals struct {
	Service         string
	Programs, Times int // for all together
	Rate            int // in a second
}

// Run registers the programs at a server, and returns its processor time for the renewals, for as long as it takes to send them.
func (r Renewals) Run(ctx context.Context, api *localfleet.API, server *localfleet.Process) (used, took time.Duration, err error) {
	send := func(i int) error {
		i %= r.Programs
		place := Place(r.Service, fmt.Sprintf("127.0.%d.%d:9", 1+i/250, 1+i%250))
		_, err := api.Expect(ctx, http.StatusOK, http.MethodPut, place, `{"health":"none"}`)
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
	if err := sendAll(r.Programs, 100_000); err != nil {
		return 0, 0, err
	}
	before, err := Used(server)
	if err != nil {
		return 0, 0, err
	}
	since := time.Now()
	if err := sendAll(r.Times, r.Rate); err != nil {
		return 0, 0, err
	}
	after, err := Used(server)
	return after - before, time.Since(since), err
}

// Used returns the processor time that a process has had.
func Used(p *localfleet.Process) (time.Duration, error) { return UsedBy(p.PID()) }

// UsedBy is Used for a process that this one has not started.
func UsedBy(pid int) (time.Duration, error) {
	var t unix.Timespec
	clock := int32(^pid)<<3 | 2 // clock_getcpuclockid(3)
	if err := unix.ClockGettime(clock, &t); err != nil {
		return 0, fmt.Errorf("processor time of process %d: %w", pid, err)
	}
	return time.Duration(t.Nano()), nil
}

// Forgetting describes how an EDS server is killed and started again while programs are registered by requests.
type Forgetting struct {
	Programs int
	Lost     bool          // its disk is lost
	Pair     bool          // another server goes on
	Away     time.Duration // after which the programs register again; 0: they do not
}

// Run starts a fleet in f, and returns how often the endpoints of Envoy have changed since the server was killed, and how many it
// has at the end.
func (r Forgetting) Run(ctx context.Context, f *localfleet.Fleet) (changes, left int, err error) {
	eds, err := f.EDS(ctx)
	if err != nil {
		return 0, 0, err
	}
	var args []string
	if r.Pair {
		second, err := localfleet.FreeAddresses()
		if err != nil {
			return 0, 0, err
		}
		if _, err := f.StartEDSAt(second, "--join", f.Addresses.Gossip); err != nil {
			return 0, 0, err
		}
		args = []string{"--join", second.Gossip}
		if err := localfleet.Eventually(ctx, localfleet.NewAPI(second.HTTP).Ready); err != nil {
			return 0, 0, err
		}
	}
	if _, err := f.Envoy(ctx, "grpc", "--no-retries"); err != nil {
		return 0, 0, err
	}
	programs, err := NewCrowd(r.Programs)
	if err != nil {
		return 0, 0, err
	}
	defer programs.Close()
	if err := programs.Register(ctx, f.API, f.Service); err != nil {
		return 0, 0, err
	}
	if err := localfleet.Eventually(ctx, func(ctx context.Context) error { return usable(ctx, f, r.Programs) }); err != nil {
		return 0, 0, err
	}
	before, err := f.Admin.MembershipChanges(ctx, localfleet.Backend)
	if err != nil {
		return 0, 0, err
	}
	eds.Kill()
	if err := r.again(ctx, f, programs, args); err != nil {
		return 0, 0, err
	}
	after, err := f.Admin.MembershipChanges(ctx, localfleet.Backend)
	if err != nil {
		return 0, 0, err
	}
	left, err = f.Admin.HealthyCount(ctx, localfleet.Backend)
	return after - before, left, err
}

// again starts the server again, and waits until it serves all programs, and late pushes have arrived.
func (r Forgetting) again(ctx context.Context, f *localfleet.Fleet, programs *Crowd, args []string) error {
	if r.Lost {
		_, port, _ := net.SplitHostPort(f.Addresses.HTTP)
		if err := os.RemoveAll(filepath.Join(f.Dir, "eds-"+port)); err != nil {
			return err
		}
	}
	if _, err := f.EDS(ctx, args...); err != nil {
		return err
	}
	if r.Away > 0 {
		time.Sleep(r.Away)
		if err := programs.Register(ctx, f.API, f.Service); err != nil {
			return err
		}
	}
	served := fmt.Sprintf("rollcall_endpoints{served=\"true\",service=%q} %d\n", f.Service, r.Programs)
	if err := localfleet.Eventually(ctx, func(ctx context.Context) error {
		metrics, err := f.API.Expect(ctx, http.StatusOK, http.MethodGet, "/metrics", "")
		if err == nil && !strings.Contains(metrics, served) {
			err = fmt.Errorf("the server does not serve %d programs", r.Programs)
		}
		return err
	}); err != nil {
		return err
	}
	time.Sleep(restartAfter)
	return nil
}

// usable returns an error unless Envoy may use exactly n hosts.
func usable(ctx context.Context, f *localfleet.Fleet, n int) error {
	has, err := f.Admin.HealthyCount(ctx, localfleet.Backend)
	if err == nil && has != n {
		err = fmt.Errorf("envoy has %d hosts, not %d", has, n)
	}
	return err
}
