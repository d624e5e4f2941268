package lifecycle

import (
	"context"
	"errors"
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/override"
)

const (
	notedWithin = time.Second // a disk that takes longer keeps no request waiting
	maxUnnoted  = 1024        // entries that wait for the disk
)

var errBehind = errors.New("too many entries wait for the disk")

// entry is on its way to the audit.
type entry struct {
	override.Done
	tried chan struct{} // closed once its write has ended
}

// note adds to the audit, and waits a moment for the disk. Its caller may keep others from registering meanwhile.
func (f *Follower) note(d override.Done) {
	e := entry{Done: d, tried: make(chan struct{})}
	select {
	case f.unnoted <- e:
	default:
		f.missed(d, errBehind)
		return
	}
	if since := f.writing.Load(); since != nil && time.Since(*since) >= notedWithin {
		return // the waits of all who follow would add up
	}
	select {
	case <-e.tried:
	case <-time.After(notedWithin):
	}
}

// audit writes entries until ctx ends, and then those that wait.
func (f *Follower) audit(ctx context.Context) {
	for ctx.Err() == nil || len(f.unnoted) > 0 {
		select {
		case e := <-f.unnoted:
			f.write(e)
		case <-ctx.Done():
		}
	}
}

func (f *Follower) write(e entry) {
	defer close(e.tried)
	f.writing.Store(new(time.Now()))
	defer f.writing.Store(nil)
	if err := f.Note(e.Done); err != nil {
		f.missed(e.Done, err)
	}
}

func (f *Follower) missed(d override.Done, err error) {
	f.Logger.Error("the end of a registration is not in the audit: check the disk of --data-dir", "service", d.Service, "address", d.Host, "actor", d.Actor, "err", err)
}
