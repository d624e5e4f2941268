package envoyrun

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/netip"
	"sync"
	"sync/atomic"

	"github.com/rollcall-fleet/rollcall/envoy"
	"github.com/rollcall-fleet/rollcall/internal/envoyrun/envoyadmin"
	"github.com/rollcall-fleet/rollcall/internal/envoyrun/handover"
)

// generation is what `rollcall envoy run` does in addition when a supervisor has started it (see package handover).
//
// The kernel gives a successor connections as soon as its Envoy listens. So whatever can be checked is checked before Envoy
// starts, and a successor that fails later retires like an old generation instead of exiting.
type generation struct {
	*handover.Generation
	admin    *adminInterface
	previous generationNote
	stderr   io.Writer

	isListening atomic.Bool   // Whether Envoy has become ready, and so may have connections.
	tookOver    chan struct{} // Closed when a successor has taken over.

	noteMu sync.Mutex
	note   generationNote
}

// generationNote is what a generation leaves for the next.
type generationNote struct {
	Names        servedNames `json:"names"`
	CannotRetire bool        `json:"cannot_retire,omitempty"` // Its Envoy lacks the admin socket or reloadArgs.
}

// updateNote changes a part of the note, and keeps the rest.
func (g *generation) updateNote(change func(*generationNote)) error {
	g.noteMu.Lock()
	defer g.noteMu.Unlock()
	change(&g.note)
	return g.LeaveNote(g.note)
}

// refuseReloads makes every successor fail. g may be nil.
func (g *generation) refuseReloads() error {
	if g == nil {
		return nil
	}
	return g.updateNote(func(note *generationNote) { note.CannotRetire = true })
}

// errRetired is why a generation stops watching its certificates after another has taken over.
var errRetired = errors.New("another generation has taken over")

// runAsGeneration calls r.configureAndRun, and carries out the supervisor's orders in the meantime.
func (r *runner) runAsGeneration(ctx context.Context) error {
	link, err := handover.Join()
	if err != nil {
		return err
	}
	defer link.Close()
	var previous generationNote
	if err := link.ReadNote(&previous); err != nil {
		return err
	}
	if previous.CannotRetire {
		return errors.New("the running Envoy's --bootstrap has no admin interface on a plain TCP port, or its wrapper script " +
			"passes --config-yaml or --drain-time-s: restart it instead")
	}
	r.generation = &generation{Generation: link, admin: r.admin, previous: previous, stderr: r.Stderr, tookOver: make(chan struct{})}

	var following sync.WaitGroup
	defer following.Wait()
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	untilRetired, stopWatching := context.WithCancelCause(ctx)
	defer stopWatching(nil)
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
			r.generation.retire(ctx, func() { stopWatching(errRetired) })
		}
	})
	return r.configureAndRun(ctx, untilRetired)
}

// retire closes the listeners, calls onRetired, and returns when Envoy can be stopped. Envoy stays a client of the EDS servers
// until then, so drains and --wait include the requests on its remaining connections.
func (g *generation) retire(ctx context.Context, onRetired func()) {
	g.admin.Retire()
	if !g.isListening.Load() {
		return
	}
	if err := envoyadmin.CloseListeners(ctx, g.admin.Target()); err != nil {
		fmt.Fprintf(g.stderr, "rollcall: stopping the old Envoy, because it does not close its listeners: %v\n", err)
		return
	}
	g.ReportRetired()
	onRetired()
	envoyadmin.AwaitNoConnections(ctx, g.admin.Target())
}

// isCandidate reports whether the process was started by a reload, and has not taken over. g may be nil.
func (g *generation) isCandidate() bool {
	if g == nil {
		return false
	}
	select {
	case <-g.tookOver:
		return false
	default:
		return g.IsSuccessor()
	}
}

// checkBeforeStart returns an error if a successor lacks a port or a certificate.
func (g *generation) checkBeforeStart(ctx context.Context, o envoy.Options, tlsDir string, watcher *certWatcher) error {
	return errors.Join(checkAddressesFree(o), watcher.requireNames(ctx, g.previous.Names, awaitsFirstCertificate(o, tlsDir)))
}

// prepare adds the arguments that a later reload needs. g may be nil.
func (g *generation) prepare(ctx context.Context, opts *envoy.RunOptions) error {
	if g == nil {
		return nil
	}
	if !g.IsSuccessor() && repeatsArgs(ctx, opts.Path, reloadArgs()) {
		fmt.Fprintf(g.stderr, "rollcall: this Envoy cannot be reloaded: remove --drain-time-s from %s, and restart it\n", opts.Path)
		return g.refuseReloads()
	}
	opts.Args = append(opts.Args, reloadArgs()...)
	return nil
}

// takeOver must be called when Envoy is ready. It reports whether this generation now serves. A successor does so only if
// listenerErr is nil and Envoy has all of its configuration, which being ready does not imply.
func (g *generation) takeOver(ctx context.Context, public netip.AddrPort, listenerErr error) bool {
	g.isListening.Store(true)
	if !g.IsSuccessor() {
		return true
	}
	err := listenerErr
	if err == nil {
		err = envoyadmin.CheckStartup(ctx, g.admin.Target())
	}
	if err == nil {
		err = g.admin.takeOver(public)
	}
	if err != nil {
		g.ReportFailure(err)
		return false
	}
	close(g.tookOver)
	g.ReportReady()
	return true
}
