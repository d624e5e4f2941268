package faults

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"os"
	"os/signal"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/rollcall-fleet/rollcall/upstream"
)

// faultyEnv is the environment variable that makes RunIfChild run a faulty upstream. Its value is the listen address,
// the seed and the name of the gossip pool, separated by commas.
const oddEnv = "ROLLCALL_E2E_ODD"

// RunIfChild must be the first call in the main function of any binary that uses this package, because the package
// starts helper processes by re-executing the current binary. In such a child it serves until SIGTERM and returns true.
// Otherwise it returns false at once.
//
// The child is either a plain application (see programEnv) or a faulty upstream. A faulty upstream hangs on every
// request after SIGUSR1, fails its health check with 503 after SIGUSR2, and recovers after SIGHUP. It keeps gossiping
// throughout.
func Odd() (was bool, err error) {
	if addr := os.Getenv(programEnv); addr != "" {
		return true, serveProgram(addr)
	}
	values := strings.Split(os.Getenv(oddEnv), ",")
	if len(values) != 3 {
		return false, nil
	}
	listen, seed, pool := values[0], values[1], values[2]
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	moods := make(chan os.Signal, 1)
	// Handle these signals before registering, because a test may send one as soon as the upstream is visible.
	signal.Notify(moods, syscall.SIGUSR1, syscall.SIGUSR2, syscall.SIGHUP)
	o := &odd{well: make(chan struct{})}
	close(o.well)
	lis, err := net.Listen("tcp", listen)
	if err != nil {
		return true, err
	}
	reg, err := upstream.Register(ctx, lis, upstream.Service{Name: "myservice"}, upstream.WithSeeds(seed), upstream.WithFleet(pool), upstream.WithHealth(o.health),
		upstream.WithGossip(netip.AddrPortFrom(netip.MustParseAddrPort(listen).Addr(), 0)))
	if err != nil {
		return true, err
	}
	go func() { // Runs until the process exits.
		for s := range moods {
			o.change(s)
		}
	}()
	return true, reg.Serve(ctx, &http.Server{Handler: o.handler(reg)})
}

// A request for slowPath takes slowTime to answer.
const (
	slowPath = "/slow"
	slowTime = 2 * time.Second
)

// faultyUpstream holds the fault that an upstream is currently simulating, if any.
type odd struct {
	ill atomic.Bool

	mu   sync.Mutex
	well chan struct{} // Closed except while the upstream is hanging.
}

func (o *odd) change(s os.Signal) {
	o.mu.Lock()
	defer o.mu.Unlock()
	select {
	case <-o.well:
	default:
		close(o.well)
	}
	o.ill.Store(s == syscall.SIGUSR2)
	if s == syscall.SIGUSR1 {
		o.well = make(chan struct{})
	}
}

// waitWhileHanging blocks for as long as the upstream simulates a hang, or until ctx is done.
func (o *odd) wait(ctx context.Context) error {
	o.mu.Lock()
	well := o.well
	o.mu.Unlock()
	select {
	case <-well:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (o *odd) health(ctx context.Context) error {
	if err := o.wait(ctx); err != nil || !o.ill.Load() {
		return err
	}
	return errors.New("ill")
}

func (o *odd) handler(reg *upstream.Registration) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if err := o.wait(r.Context()); err != nil {
			return
		}
		if r.URL.Path == slowPath {
			time.Sleep(slowTime)
		}
		_, _ = io.WriteString(w, reg.ID().String()) // This fails only if the client has disconnected.
	})
}

// faultyEnvironment returns the environment entry that makes a child process run as a faulty upstream.
func oddEnvironment(listen, seed, pool string) string {
	return fmt.Sprintf("%s=%s,%s,%s", oddEnv, listen, seed, pool)
}
