package envoyrun

import (
	"context"
	"fmt"
	"io"
	"sync"

	"github.com/rollcall-fleet/rollcall/envoy"
	"github.com/rollcall-fleet/rollcall/internal/envoyrun/lostpeer"
)

// watchForLostMachines changes opts so that lostpeer.Watch runs from Envoy's start until stop is called. It takes no
// context, because an Envoy that drains or has been replaced still has connections.
func watchForLostMachines(opts *envoy.RunOptions, log io.Writer) (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	var watching sync.WaitGroup
	onStart := opts.Started
	opts.Started = func(pid int) {
		if onStart != nil {
			onStart(pid)
		}
		watching.Go(func() {
			if err := lostpeer.Watch(ctx, pid); err != nil {
				fmt.Fprintf(log, "rollcall: cannot reset Envoy's connections to a machine that loses power (%v): allow the "+
					"system call pidfd_getfd, which needs Linux 5.6, or restart the packaged unit if you have upgraded it\n", err)
			}
		})
	}
	return func() {
		cancel()
		watching.Wait()
	}
}
