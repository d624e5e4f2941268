package reload

import (
	"context"
	"log/slog"
	"slices"
	"sync"
	"time"
)

// every is how often Run looks at the files.
const every = 250 * time.Millisecond

// Follower looks whether files change. Any goroutine may call its methods, but one alone Run or Look.
type Follower struct {
	Logger *slog.Logger
	Strict bool // Follow refuses what is Incomplete, of which it warns otherwise

	mu     sync.Mutex
	values []value // grows
}

// value is a Value of any type.
type value interface {
	look(now time.Time)
	failed() *Problem
}

// Problem is that changed files cannot be used.
type Problem struct {
	Files string // their paths
	Text  string // what is wrong with them
}

func (f *Follower) add(v value) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.values = append(f.values, v)
}

func (f *Follower) all() []value {
	f.mu.Lock()
	defer f.mu.Unlock()
	return slices.Clone(f.values)
}

// Run looks at the files until ctx ends.
func (f *Follower) Run(ctx context.Context) {
	if len(f.all()) == 0 {
		return
	}
	tick := time.NewTicker(every)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
			f.Look()
		}
	}
}

// Look looks at the files once.
func (f *Follower) Look() {
	for _, v := range f.all() {
		v.look(time.Now())
	}
}

// Problems returns what is wrong with changed files, of which the previous contents are in force.
func (f *Follower) Problems() (problems []Problem) {
	for _, v := range f.all() {
		if p := v.failed(); p != nil {
			problems = append(problems, *p)
		}
	}
	return problems
}
