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

// The pauses before the engine is followed again, and how long it takes until that counts as a success: an engine, or a
// filter before it, may answer all but the request for events.
const (
	firstPause = 100 * time.Millisecond
	lastPause  = 5 * time.Second
	steady     = time.Second
)

// readAgain is how often all containers are read again: an engine may be slow to answer about one, and Docker drops events when it has
// many at once.
const readAgain = time.Minute

// Follow calls tell with all endpoints, sorted by address, as soon as the engine has said what runs, and after each change,
// until ctx ends. What tell gets is not changed later; it must not block for long. While the engine does not answer, what is
// known stays, but for the endpoints of processes that end.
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

// follower asks the engine, and watches processes. One goroutine uses it; what it finds out it sends to the table's owner,
// so that an engine that is slow to answer delays no death.
type follower struct {
	opts    Options
	engine  engine
	changes chan func(*table)
	watched map[string]string // instances whose process is watched, by the container's id
	unread  map[string]bool   // containers of which the engine did not answer in time
	blind   bool              // it was said that processes cannot be seen
	every   time.Duration     // see readAgain
	group   sync.WaitGroup    // all that send changes
}

func newFollower(o Options) *follower {
	return &follower{
		opts: o, engine: newEngine(o.Socket), changes: make(chan func(*table)), watched: make(map[string]string), unread: make(map[string]bool), every: readAgain,
	}
}

func (f *follower) machine() machine { return thisMachine(f.opts.Address) }

// change has the table's owner make a change.
func (f *follower) change(ctx context.Context, change func(*table)) {
	select {
	case f.changes <- change:
	case <-ctx.Done():
	}
}

// run follows the engine over its restarts.
func (f *follower) run(ctx context.Context) {
	pause, lost := firstPause, false
	for {
		err := f.session(ctx, func() {
			if lost {
				f.opts.Logger.Info("following the container engine again", "socket", f.opts.Socket)
			}
			pause, lost = firstPause, false
		})
		if ctx.Err() == nil && pause > firstPause && !lost { // a short break is no news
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

// session reads all containers, and then those that events are about. The stream begins before the first are read, so that
// nothing is missed in between: Docker keeps the events that this takes too long for, and Podman, which may not answer
// before there is one, sends those since then.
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

// read takes over all containers.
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

// readFor is read for somebody who waits for it, and for all others who do.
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
		f.change(ctx, func(*table) { // the table's owner has told of the one before
			for _, told := range waiting {
				close(told)
			}
		})
	}
	return err
}

// all returns the containers that run and have labels to be read, by id; nil for one of which the engine says nothing.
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

// inspect returns a container, and notes if the engine does not answer.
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

// hear notes what an event alone says, and reads the rest.
func (f *follower) hear(ctx context.Context, e event) {
	id := e.container()
	if _, known := f.watched[id]; !known && !f.unread[id] && e.Action != "start" {
		return // it has no labels to be read, or does not run
	}
	signal := number(e.Actor.Attributes.Signal)
	if e.Action != "kill" || signal == 0 { // Podman does not say which signal it was
		f.look(ctx, id)
		return
	}
	f.change(ctx, func(t *table) { t.signalled(id, signal, time.Unix(0, e.TimeNano), time.Now()) })
}

// look reads one container again.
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

// take has the table take over what the engine says of containers. From then on the end of their processes takes their
// endpoints out at once.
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
			defer context.AfterFunc(ctx, func() { _ = p.Close() })() // which ends the wait
			if ended(p) {
				f.change(ctx, func(t *table) { t.end(c.ID, c.instance()) })
			}
			_ = p.Close()
		})
	}
}

// open returns the process of a container that is to be watched; nil if that is done already, or cannot be.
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
		if now, e := f.engine.inspect(ctx, c.ID); e == nil && now.counts() && now.instance() == instance { // it has not just ended
			f.unseen(err)
		}
		return nil
	}
	f.watched[c.ID] = instance
	return process
}

// unseen says once that processes cannot be watched.
func (f *follower) unseen(err error) {
	if !f.blind {
		f.opts.Logger.Warn("processes of containers cannot be seen, so that their ends are noticed later, by events: run the agent outside of a container, or with --pid host", "err", err)
	}
	f.blind = true
}
