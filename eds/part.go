package eds

import (
	"context"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/rollcall-fleet/rollcall/eds/internal/decide"
	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
	"github.com/rollcall-fleet/rollcall/internal/util/panics"
)

// component describes how one part of an EDS server is wired to the rest. Hooks that it does not need are nil.
type part struct {
	name    string
	follow  func(*registry.Snapshot) // Receives each Snapshot, in the order of the components. It must not block.
	run     func(context.Context)    // Runs until its context is done. Components are stopped in reverse order.
	answer  answerer                 // Answers queries from other EDS servers.
	close   func()                   // Ends the component's long-running HTTP requests at shutdown.
	metrics []prometheus.Collector
}

// wireComponents subscribes the components to the Snapshots, and registers their shutdown hooks with the HTTP servers.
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

// startComponents starts each component that has a run function.
func runAll(parts []part, stops *stopper) {
	for _, p := range parts {
		if p.run != nil {
			stops.goRun(p.name, p.run)
		}
	}
}

// peerQueryHandler answers a query from another EDS server, and reports whether the query was meant for it.
type answerer func(ctx context.Context, question []byte) (answer []byte, mine bool)

// routePeerQueries returns a function that passes each query from another EDS server to the first component that
// handles it.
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
