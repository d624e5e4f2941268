package containers

import (
	"context"
	"maps"
	"os"
	"reflect"
	"slices"
	"sync"
	"time"
)

// Reconnecting to the engine uses exponential backoff. The backoff is only reset once a connection has lasted for
// stableAfter, because an engine or a socket proxy may serve every request except the event stream.
const (
	firstPause = 100 * time.Millisecond
	lastPause  = 5 * time.Second
	steady     = time.Second
)

// resyncInterval is how often all containers are read again. This repairs inspections that timed out, and events that
// Docker drops under load.
const readAgain = time.Minute

// Watch calls onChange with all endpoints, sorted by address, after the first successful listing and after each change,
// until ctx is done. The slices are never modified afterwards. onChange must not block for long. While the engine is
// unreachable, the last known endpoints are kept, except those whose process exits.
func Follow(ctx context.Context, o Options, tell func([]Endpoint, []Refusal)) {
	f := newFollower(o)
	defer f.group.Wait()
	f.group.Go(func() { f.run(ctx) })

	var t table
	var last *view
	for {
		var wake <-chan time.Time
		if next := t.next(time.Now()); !next.IsZero() {
			wake = time.After(time.Until(next))
		}
		select {
		case change := <-f.changes:
			change(&t)
		case <-wake:
		case <-ctx.Done():
			return
		}
		if now := t.view(time.Now()); t.known && (last == nil || !reflect.DeepEqual(now, *last)) {
			last = &now
			tell(now.served, now.refused)
		}
	}
}

// watcher queries the engine and watches container processes. It is used by one goroutine, and sends its findings to a
// second goroutine that owns the table, so that a slow engine cannot delay reporting a process's exit.
type follower struct {
	opts    Options
	engine  engine
	changes chan func(*table)
	watched map[string]string // Instance whose process is being watched, by container ID.
	unread  map[string]bool   // IDs of containers that could not be inspected.
	blind   bool              // Whether warnNoProcesses has logged its warning.
	every   time.Duration     // Normally resyncInterval.
	group   sync.WaitGroup    // Tracks every goroutine that sends to changes.
}

func newFollower(o Options) *follower {
	return &follower{
		opts: o, engine: newEngine(o.Socket), changes: make(chan func(*table)), watched: make(map[string]string), unread: make(map[string]bool), every: readAgain,
	}
}

func (f *follower) machine() machine { return thisMachine(f.opts.Address) }

// sendChange passes a change to the goroutine that owns the table.
func (f *follower) change(ctx context.Context, change func(*table)) {
	select {
	case f.changes <- change:
	case <-ctx.Done():
	}
}

// run watches the engine until ctx is done, reconnecting when it restarts.
func (f *follower) run(ctx context.Context) {
	pause, lost := firstPause, false
	for {
		err := f.session(ctx, func() {
			if lost {
				f.opts.Logger.Info("following the container engine again", "socket", f.opts.Socket)
			}
			pause, lost = firstPause, false
		})
		if ctx.Err() == nil && pause > firstPause && !lost { // A single failure is not worth a warning.
			f.opts.Logger.Warn("cannot follow the container engine: trying again, and keeping what is known of processes that run", "socket", f.opts.Socket, "err", err)
			lost = true
		}
		select {
		case <-time.After(pause):
			pause = min(2*pause, lastPause)
		case <-ctx.Done():
			return
		}
	}
}

// watchEvents reads all containers and then handles events until the stream fails. It requests the stream first so that
// no change is missed: Docker buffers the events that occur during the read, and Podman, which may not respond until
// there is an event, replays them from the requested time.
func (f *follower) session(ctx context.Context, succeeds func()) error {
	stream, ended := make(chan event), make(chan error, 1)
	var reader sync.WaitGroup
	defer reader.Wait()
	reading, stop := context.WithCancel(ctx)
	defer stop()
	reader.Go(func() { ended <- f.engine.events(reading, time.Now(), stream) })

	if err := f.read(ctx); err != nil {
		return err
	}
	lasts, again := time.After(steady), time.NewTicker(f.every)
	defer again.Stop()
	for {
		select {
		case <-lasts:
			succeeds()
		case happened := <-stream:
			f.hear(ctx, happened)
		case <-again.C:
			if err := f.read(ctx); err != nil {
				return err
			}
		case told := <-f.opts.Again:
			if err := f.readFor(ctx, told); err != nil {
				return err
			}
		case err := <-ended:
			return err
		}
	}
}

// resync reads all containers and replaces the table's contents.
func (f *follower) read(ctx context.Context) error {
	running, err := f.all(ctx)
	if err != nil {
		return err
	}
	maps.DeleteFunc(f.watched, func(id, _ string) bool {
		_, runs := running[id]
		return !runs
	})
	f.take(ctx, func(t *table, m machine) { t.replace(running, m) }, slices.Collect(maps.Values(running))...)
	return nil
}

// resyncAndNotify runs one resync for all pending refresh requests, and then closes their channels.
func (f *follower) readFor(ctx context.Context, waiting ...chan<- struct{}) error {
	for more := true; more; {
		select {
		case told := <-f.opts.Again:
			waiting = append(waiting, told)
		default:
			more = false
		}
	}
	err := f.read(ctx)
	if err == nil {
		f.change(ctx, func(*table) { // By the time this runs, the table's owner has reported the resync.
			for _, told := range waiting {
				close(told)
			}
		})
	}
	return err
}

// listRunning returns the running containers that have rollcall labels, by ID. The value is nil for a container that
// could not be inspected.
func (f *follower) all(ctx context.Context) (map[string]*container, error) {
	list, err := f.engine.list(ctx)
	if err != nil {
		return nil, err
	}
	running := make(map[string]*container)
	clear(f.unread)
	for _, l := range list {
		if !asks(l.Labels) || l.State == "exited" || l.State == "created" {
			continue
		}
		if c, err := f.inspect(ctx, l.ID); !gone(err) {
			running[l.ID] = c
		}
	}
	return running, nil
}

// inspect returns a container's details, and records in f.unread whether the request failed.
func (f *follower) inspect(ctx context.Context, id string) (*container, error) {
	c, err := f.engine.inspect(ctx, id)
	delete(f.unread, id)
	if err != nil && !gone(err) {
		f.unread[id] = true
		if !away(err) && ctx.Err() == nil {
			f.opts.Logger.Warn("container engine says nothing of a container: it stays as it is known", "container", id, "again_after", f.every, "err", err)
		}
	}
	return c, err
}

// handleEvent records a signal, which only the event reveals. For any other event it reads the container again.
func (f *follower) hear(ctx context.Context, e event) {
	id := e.container()
	if _, known := f.watched[id]; !known && !f.unread[id] && e.Action != "start" {
		return // The container has no rollcall labels or is not running.
	}
	signal := number(e.Actor.Attributes.Signal)
	if e.Action != "kill" || signal == 0 { // Podman does not report which signal was sent.
		f.look(ctx, id)
		return
	}
	f.change(ctx, func(t *table) { t.signalled(id, signal, time.Unix(0, e.TimeNano), time.Now()) })
}

// refreshContainer reads one container again.
func (f *follower) look(ctx context.Context, id string) {
	c, err := f.inspect(ctx, id)
	switch {
	case gone(err):
		delete(f.watched, id)
		f.change(ctx, func(t *table) { t.remove(id) })
	case err == nil:
		f.take(ctx, func(t *table, m machine) { t.put(c, m) }, c)
	}
}

// applyAndWatch applies change to the table and starts watching the containers' processes, so that an exit removes
// their endpoints immediately.
func (f *follower) take(ctx context.Context, change func(*table, machine), all ...*container) {
	processes := make(map[*container]*os.File)
	for _, c := range all {
		if p := f.open(ctx, c); p != nil {
			processes[c] = p
		}
	}
	m := f.machine()
	f.change(ctx, func(t *table) { change(t, m) })
	for c, p := range processes {
		f.group.Go(func() {
			defer context.AfterFunc(ctx, func() { _ = p.Close() })() // Closing the descriptor interrupts the wait.
			if ended(p) {
				f.change(ctx, func(t *table) { t.end(c.ID, c.instance()) })
			}
			_ = p.Close()
		})
	}
}

// openUnwatchedProcess returns a descriptor for a container's process. It returns nil if the process is already being
// watched or cannot be opened.
func (f *follower) open(ctx context.Context, c *container) *os.File {
	if c == nil {
		return nil
	}
	instance := c.instance()
	switch {
	case !c.counts():
		delete(f.watched, c.ID)
		return nil
	case f.watched[c.ID] == instance:
		return nil
	}
	f.watched[c.ID] = ""
	process, err := openProcess(c.State.Pid, c.ID)
	if err != nil {
		// Only warn if the container has not simply exited.
		if now, e := f.engine.inspect(ctx, c.ID); e == nil && now.counts() && now.instance() == instance {
			f.unseen(err)
		}
		return nil
	}
	f.watched[c.ID] = instance
	return process
}

// warnNoProcesses logs, once, that container processes cannot be watched.
func (f *follower) unseen(err error) {
	if !f.blind {
		f.opts.Logger.Warn("processes of containers cannot be seen, so that their ends are noticed later, by events: run the agent outside of a container, or with --pid host", "err", err)
	}
	f.blind = true
}
