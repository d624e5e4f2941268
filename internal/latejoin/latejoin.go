// Package latejoin notices that a machine has joined a fleet after one of its processes started. That is the usual order
// if an image has the units enabled and cloud-init runs rollcall join. The process has read its settings by then, and
// would look for an EDS server on this machine for ever, so it has to start again.
package latejoin

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rollcall-fleet/rollcall/internal/util/backoff"
)

const pollInterval = time.Second

// ErrRestart means that the process was stopped so that it can start again with the machine's new settings.
var ErrRestart = errors.New("this machine has joined a fleet, so the process must start again")

// Process describes a process that may be restarted.
type Process struct {
	// HasServer reports whether the process is in contact with an EDS server. It is called from another goroutine.
	HasServer func() bool
	// BeforeRestart is called before the process is told to stop. It may be nil.
	BeforeRestart func()
}

type processKey struct{}

// Allow lets Run restart the process that runs with ctx. It does nothing if ctx does not come from Run.
func Allow(ctx context.Context, p Process) {
	if slot, ok := ctx.Value(processKey{}).(*atomic.Pointer[Process]); ok {
		slot.Store(&p)
	}
}

// Run calls run and returns its error. If hasJoined becomes true, it cancels run's context instead, and returns
// ErrRestart. It never does so before run has called Allow, or once the process has been in contact with an EDS server,
// because that process may be serving traffic.
func Run(ctx context.Context, hasJoined func() bool, run func(context.Context) error) error {
	var slot atomic.Pointer[Process]
	runCtx, stop := context.WithCancelCause(context.WithValue(ctx, processKey{}, &slot))
	var watching sync.WaitGroup
	watching.Go(func() {
		for backoff.Sleep(runCtx, pollInterval) == nil {
			switch p := slot.Load(); {
			case p == nil:
			case p.HasServer():
				return
			case hasJoined():
				if p.BeforeRestart != nil {
					p.BeforeRestart()
				}
				stop(ErrRestart)
				return
			}
		}
	})
	err := run(runCtx)
	stop(nil)
	watching.Wait()
	if ctx.Err() == nil && errors.Is(context.Cause(runCtx), ErrRestart) {
		return ErrRestart
	}
	return err
}
