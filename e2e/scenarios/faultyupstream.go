package scenarios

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

// faultyEnv is the environment variable that makes RunIfHelperProcess run a faulty upstream. Its value is the listen
// address, the seed and the name of the gossip pool, separated by commas.
const faultyEnv = "ROLLCALL_E2E_ODD"

// RunIfHelperProcess must be the first call in the main function of any binary that uses this package, because the
// package starts helper processes by re-executing the current binary. In such a process it serves until SIGTERM and
// returns true. Otherwise it returns false at once.
//
// The helper is either a plain application (see programEnv) or a faulty upstream. A faulty upstream hangs on every
// request after SIGUSR1, fails its health check with 503 after SIGUSR2, and recovers after SIGHUP. It keeps gossiping
// throughout.
func RunIfHelperProcess() (isHelper bool, err error) {
	if addr := os.Getenv(programEnv); addr != "" {
		return true, serveProgram(addr)
	}
	values := strings.Split(os.Getenv(faultyEnv), ",")
	if len(values) != 3 {
		return false, nil
	}
	listen, seed, pool := values[0], values[1], values[2]
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	signals := make(chan os.Signal, 1)
	// Handle these signals before registering, because a test may send one as soon as the upstream is visible.
	signal.Notify(signals, syscall.SIGUSR1, syscall.SIGUSR2, syscall.SIGHUP)
	faulty := &faultyUpstream{responsive: make(chan struct{})}
	close(faulty.responsive)
	lis, err := net.Listen("tcp", listen)
	if err != nil {
		return true, err
	}
	reg, err := upstream.Register(ctx, lis, upstream.Service{Name: "myservice"},
		upstream.WithSeeds(seed), upstream.WithFleet(pool), upstream.WithHealth(faulty.health),
		upstream.WithGossip(netip.AddrPortFrom(netip.MustParseAddrPort(listen).Addr(), 0)))
	if err != nil {
		return true, err
	}
	go func() { // Runs until the process exits.
		for s := range signals {
			faulty.handleSignal(s)
		}
	}()
	return true, reg.Serve(ctx, &http.Server{Handler: faulty.handler(reg)})
}

// A request for slowPath takes slowTime to answer.
const (
	slowPath = "/slow"
	slowTime = 2 * time.Second
)

// faultyUpstream holds the fault that an upstream is currently simulating, if any.
type faultyUpstream struct {
	unhealthy atomic.Bool

	mu         sync.Mutex
	responsive chan struct{} // Closed except while the upstream is hanging.
}

// handleSignal ends the current fault, and starts the fault that the signal selects, if any.
func (u *faultyUpstream) handleSignal(s os.Signal) {
	u.mu.Lock()
	defer u.mu.Unlock()
	select {
	case <-u.responsive:
	default:
		close(u.responsive)
	}
	u.unhealthy.Store(s == syscall.SIGUSR2)
	if s == syscall.SIGUSR1 {
		u.responsive = make(chan struct{})
	}
}

// waitWhileHanging blocks for as long as the upstream simulates a hang, or until ctx is done.
func (u *faultyUpstream) waitWhileHanging(ctx context.Context) error {
	u.mu.Lock()
	responsive := u.responsive
	u.mu.Unlock()
	select {
	case <-responsive:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (u *faultyUpstream) health(ctx context.Context) error {
	if err := u.waitWhileHanging(ctx); err != nil || !u.unhealthy.Load() {
		return err
	}
	return errors.New("ill")
}

func (u *faultyUpstream) handler(reg *upstream.Registration) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if err := u.waitWhileHanging(r.Context()); err != nil {
			return
		}
		if r.URL.Path == slowPath {
			time.Sleep(slowTime)
		}
		_, _ = io.WriteString(w, reg.ID().String()) // This fails only if the client has disconnected.
	})
}

// faultyEnvironment returns the environment entry that makes a child process run as a faulty upstream.
func faultyEnvironment(listen, seed, pool string) string {
	return fmt.Sprintf("%s=%s,%s,%s", faultyEnv, listen, seed, pool)
}
