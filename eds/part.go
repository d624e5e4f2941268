package eds

import (
	"context"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/rollcall-fleet/rollcall/eds/internal/decide"
	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
	"github.com/rollcall-fleet/rollcall/internal/util/panics"
)

// part is how a part of an EDS server meets the others. What it has no need for is nil.
type part struct {
	name    string
	follow  func(*registry.Snapshot) // receives each Snapshot, in the order of the parts; must not block
	run     func(context.Context)    // until its context ends; stopped in the reverse order
	answer  answerer                 // what another EDS server asks
	close   func()                   // ends what waits for an answer over HTTP, at a stop
	metrics []prometheus.Collector
}

// connect has the parts follow the Snapshots, and end what waits at a port when that closes.
func connect(parts []part, feed *decide.Feed, ports []port) {
	for _, p := range parts {
		if p.follow != nil {
			feed.Subscribe(p.follow)
		}
		for _, port := range ports {
			if p.close != nil {
				port.web.RegisterOnShutdown(p.close)
			}
		}
	}
}

// runAll starts the parts that run.
func runAll(parts []part, stops *stopper) {
	for _, p := range parts {
		if p.run != nil {
			stops.goRun(p.name, p.run)
		}
	}
}

// answerer answers another EDS server, and reports whether the question was for it.
type answerer func(ctx context.Context, question []byte) (answer []byte, mine bool)

// answerers returns what answers other EDS servers: the first part that the question is for.
func answerers(parts []part, catcher panics.Catcher) func(context.Context, []byte) []byte {
	return func(ctx context.Context, question []byte) []byte {
		defer catcher.Catch(panics.Gossip, nil)
		for _, p := range parts {
			if p.answer == nil {
				continue
			}
			if answer, mine := p.answer(ctx, question); mine {
				return answer
			}
		}
		return nil
	}
}
