package joinclient

import (
	"context"
	"log/slog"
	"slices"
	"sync"
	"time"
)

// QuickRenewalTimeout limits a renewal that a user's command has to wait for.
const QuickRenewalTimeout = 2 * time.Second

// ServerWatcher keeps the directory's list of EDS servers current while a command calls the API. An operator's machine
// has no long-running process to do that. Its methods are safe for concurrent use.
type ServerWatcher struct {
	dir       Dir
	announced chan []string // Holds at most one list that has yet to be acted on.
	stop      func()

	mu       sync.Mutex
	previous []string // The last list that was sent to announced, sorted. Guarded by mu.
}

// WatchServers starts a ServerWatcher. The caller must call its Stop method.
func (d Dir) WatchServers() *ServerWatcher {
	w := &ServerWatcher{dir: d, announced: make(chan []string, 1)}
	ctx, cancel := context.WithCancel(context.Background())
	var wg sync.WaitGroup
	wg.Go(func() { // This covers commands that run for a long time without requests, such as an idle console.
		r := newRenewer(d)
		defer r.close()
		// Failures are not logged, because the command's own requests report them.
		renewLoop(ctx, slog.New(slog.DiscardHandler), func() error { return r.renewIfWritable(ctx) })
	})
	wg.Go(func() {
		for {
			select {
			case servers := <-w.announced:
				w.learn(servers)
			case <-ctx.Done():
				// Stop promises to save a list that is still pending, so go round again if there is one.
				if len(w.announced) == 0 {
					return
				}
			}
		}
	})
	w.stop = func() { cancel(); wg.Wait() }
	return w
}

// Stop ends the watcher. It waits for up to QuickRenewalTimeout until newly announced servers have been saved.
func (w *ServerWatcher) Stop() { w.stop() }

// Servers returns the API URLs of the EDS servers that the directory lists now.
func (w *ServerWatcher) Servers() []string {
	settings, _ := w.dir.Settings() // After an error, the settings are empty.
	return settings[serverSetting]
}

// Observe takes the API addresses that an EDS server listed in a response. It does not block.
func (w *ServerWatcher) Observe(servers []string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	sorted := slices.Sorted(slices.Values(servers))
	if slices.Equal(sorted, w.previous) {
		return
	}
	select {
	case w.announced <- servers:
		w.previous = sorted
	default: // The next response lists them again.
	}
}

// learn renews the machine if it does not know all of the servers. A renewal is needed because the list has only their
// API addresses, and not their xDS and gossip ports.
func (w *ServerWatcher) learn(servers []string) {
	settings, err := w.dir.Settings()
	isNew := func(api string) bool { return !slices.Contains(settings.APIs(), api) }
	if err != nil || !slices.ContainsFunc(servers, isNew) || !w.dir.IsWritable() {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), QuickRenewalTimeout)
	defer cancel()
	_, _ = w.dir.RenewWith(ctx, RenewOptions{fallbacks: servers}) // After an error, the next command tries again.
}
