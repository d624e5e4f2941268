package reload

import (
	"context"
	"log/slog"
	"slices"
	"sync"
	"time"
)

// pollInterval is how often Run checks the files.
const pollInterval = 250 * time.Millisecond

// Watcher polls files for changes. It is safe for concurrent use, except that only one goroutine may call Run or Poll.
type Watcher struct {
	Logger *slog.Logger
	Strict bool // If set, Watch returns an Incomplete error instead of logging a warning.

	mu     sync.Mutex
	values []watchedValue // Append-only.
}

// watchedValue is a Value of any type.
type watchedValue interface {
	poll(now time.Time)
	currentProblem() *Problem
}

// Problem describes changed files that cannot be used.
type Problem struct {
	Files string // The paths, separated by spaces.
	Text  string // What is wrong with the files.
}

func (f *Watcher) add(v watchedValue) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.values = append(f.values, v)
}

func (f *Watcher) all() []watchedValue {
	f.mu.Lock()
	defer f.mu.Unlock()
	return slices.Clone(f.values)
}

// Run polls the files until ctx is done.
func (f *Watcher) Run(ctx context.Context) {
	if len(f.all()) == 0 {
		return
	}
	tick := time.NewTicker(pollInterval)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
			f.Poll()
		}
	}
}

// Poll checks the files once.
func (f *Watcher) Poll() {
	for _, v := range f.all() {
		v.poll(time.Now())
	}
}

// Problems returns the changed files that cannot be used. Their previous contents remain active.
func (f *Watcher) Problems() (problems []Problem) {
	for _, v := range f.all() {
		if p := v.currentProblem(); p != nil {
			problems = append(problems, *p)
		}
	}
	return problems
}
