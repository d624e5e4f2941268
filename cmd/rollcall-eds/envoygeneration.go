package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/spf13/cobra"

	"github.com/rollcall-fleet/rollcall/cmd/internal/envoyadmin"
	"github.com/rollcall-fleet/rollcall/cmd/internal/handover"
	"github.com/rollcall-fleet/rollcall/cmd/rollcall/cli"
	"github.com/rollcall-fleet/rollcall/envoy"
	"github.com/rollcall-fleet/rollcall/internal/config/opterr"
)

// ownBootstrapTimeout is how long a successor with --bootstrap may take to become ready. It must give up before Envoy's
// default fetch timeout of 15 s, after which Envoy would accept connections without having endpoints.
const ownBootstrapTimeout = 12 * time.Second

// envoyGeneration is what `rollcall envoy run` does in addition when a supervisor has started it (see package handover).
//
// The kernel gives a successor connections as soon as its Envoy listens. So whatever can be checked is checked before Envoy
// starts, and a successor that fails later retires like an old generation instead of exiting.
type envoyGeneration struct {
	*handover.Generation
	admin *envoyadmin.Proxy

	isListening  atomic.Bool // Whether Envoy has become ready, and so may have connections.
	hasTakenOver atomic.Bool
}

// runAsGeneration calls r.run, and carries out the supervisor's orders in the meantime.
func (r *envoyRunCommand) runAsGeneration(c *cobra.Command) error {
	link, err := handover.Join()
	if err != nil {
		return err
	}
	defer link.Close()
	admin := envoyadmin.NewProxy()
	defer admin.Close()
	r.generation = &envoyGeneration{Generation: link, admin: admin}
	r.opts.SkipDrain = link.Quit()

	var following sync.WaitGroup
	defer following.Wait()
	ctx, stop := context.WithCancel(c.Context())
	defer stop()
	untilRetired, onRetired := context.WithCancel(ctx)
	defer onRetired()
	following.Go(func() {
		defer stop()
		select {
		case <-ctx.Done():
		case <-link.Quit():
		}
	})
	following.Go(func() {
		defer stop()
		select {
		case <-ctx.Done():
		case <-link.Retire():
			r.generation.retire(ctx, onRetired)
		}
	})
	c.SetContext(ctx)
	return r.run(untilRetired, c)
}

// retire closes the listeners, calls onRetired, and returns when Envoy can be stopped. Envoy stays a client of the EDS servers
// until then, so drains and --wait include the requests on its remaining connections.
func (g *envoyGeneration) retire(ctx context.Context, onRetired func()) {
	g.admin.Retire()
	if !g.isListening.Load() {
		return
	}
	if err := envoyadmin.CloseListeners(ctx, g.admin.Target()); err != nil {
		fmt.Fprintf(cli.Stderr, "rollcall: stopping the old Envoy, because it does not close its listeners: %v\n", err)
		return
	}
	g.ReportRetired()
	onRetired()
	envoyadmin.AwaitNoConnections(ctx, g.admin.Target())
}

// isCandidate reports whether the process was started by a reload, and has not taken over. g may be nil.
func (g *envoyGeneration) isCandidate() bool {
	return g != nil && g.IsSuccessor() && !g.hasTakenOver.Load()
}

// checkBeforeStart returns an error if a successor lacks a port or a certificate.
func (g *envoyGeneration) checkBeforeStart(ctx context.Context, o envoy.Options, watcher *certWatcher) error {
	var previous servedNames
	if err := g.ReadNote(&previous); err != nil {
		return err
	}
	return errors.Join(checkAddressesFree(o), watcher.requireNames(ctx, previous))
}

// prepare moves Envoy's admin interface behind the proxy, whose address is public. The first generation opens that address at
// once, as Envoy itself would. A successor leaves it to the old generation for now.
func (g *envoyGeneration) prepare(opts *envoy.RunOptions, public netip.AddrPort) error {
	// Once its listeners are closed, Envoy 1.40 closes WebSockets at random in the last third of its drain time. That third
	// must not begin while an old generation may keep its connections.
	drainTime := reloadLimits.Linger * 3 / 2
	opts.Args = []string{
		"--config-yaml", envoyadmin.PrivatePort, // Envoy merges this into the bootstrap.
		"--drain-time-s", fmt.Sprint(int(drainTime.Seconds())),
	}
	opts.AdminOpened = g.admin.SetTarget
	if g.IsSuccessor() {
		return nil
	}
	// Only the generations of one supervisor may share the address, so it must be free to begin with.
	exclusive, err := net.Listen("tcp", public.String())
	if err != nil {
		return opterr.ListenError("--admin", public, err)
	}
	_ = exclusive.Close() // If it stayed open, the next step would fail.
	return g.openAdmin(public)
}

func (g *envoyGeneration) openAdmin(public netip.AddrPort) error {
	listener, err := handover.Listen(public)
	if err != nil {
		return opterr.ListenError("--admin", public, err)
	}
	g.admin.Serve(listener)
	return nil
}

// takeOver must be called when Envoy is ready. It reports whether this generation now serves. A successor does so only if
// verify returns nil.
func (g *envoyGeneration) takeOver(public netip.AddrPort, verify func() error) bool {
	g.isListening.Store(true)
	if !g.IsSuccessor() {
		return true
	}
	err := verify()
	if err == nil {
		err = g.openAdmin(public)
	}
	if err != nil {
		g.ReportFailure(err)
		return false
	}
	g.hasTakenOver.Store(true)
	g.ReportReady()
	return true
}

// runOwnBootstrap runs Envoy with the file of --bootstrap.
func (g *envoyGeneration) runOwnBootstrap(ctx context.Context, opts envoy.RunOptions) error {
	public, err := envoyadmin.ReadAddress(opts.BootstrapFile)
	switch {
	case err != nil && g.IsSuccessor():
		return fmt.Errorf("cannot reload with this --bootstrap, so correct it or restart Envoy: %w", err)
	case err != nil: // Envoy may accept the file all the same.
		return runEnvoy(ctx, opts)
	}
	if err := g.prepare(&opts, public); err != nil {
		return err
	}
	if g.IsSuccessor() {
		// The supervisor ignores this if it has had a report before.
		giveUp := time.AfterFunc(ownBootstrapTimeout, func() {
			g.ReportFailure(fmt.Errorf("envoy was not ready within %s: check its EDS servers", ownBootstrapTimeout))
		})
		defer giveUp.Stop()
	}
	opts.Ready = func(string) {
		g.takeOver(public, func() error { return envoyadmin.CheckStartup(ctx, g.admin.Target()) })
	}
	return runEnvoy(ctx, opts)
}

// verifyListeners returns an error if an Envoy that is ready cannot serve what o describes. Envoy calls itself ready even if
// it has rejected a certificate, or the listener that the EDS servers have sent.
func verifyListeners(ctx context.Context, admin string, o envoy.Options, watcher *certWatcher) error {
	if watcher != nil { // It has checked the listeners.
		if rejected := watcher.secrets.Rejected(); len(rejected) > 0 {
			return errors.New("envoy has rejected " + strings.Join(rejected, ", ") + ": see its log above")
		}
		return nil
	}
	list, err := httpGet(ctx, "http://"+admin+"/listeners")
	if err != nil {
		return fmt.Errorf("list Envoy's listeners: %w", err)
	}
	if strings.Count(list, "\n") <= len(o.TCP) {
		return listenerError("--listen", o.Listener)
	}
	return nil
}
