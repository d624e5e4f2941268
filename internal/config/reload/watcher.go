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

// Problem describes files that cannot be used.
type Problem struct {
	Files string // The paths, separated by spaces.
	Text  string // What is wrong with the files.
	// The Source.Feature that is off, because the files have never been usable. Empty if their previous contents are active.
	Disabled string
}

func (w *Watcher) add(v watchedValue) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.values = append(w.values, v)
}

func (w *Watcher) all() []watchedValue {
	w.mu.Lock()
	defer w.mu.Unlock()
	return slices.Clone(w.values)
}

// Run polls the files until ctx is done.
func (w *Watcher) Run(ctx context.Context) {
	if len(w.all()) == 0 {
		return
	}
	tick := time.NewTicker(pollInterval)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
			w.Poll()
		}
	}
}

// Poll checks the files once.
func (w *Watcher) Poll() {
	for _, v := range w.all() {
		v.poll(time.Now())
	}
}

// Problems returns the files that cannot be used.
func (w *Watcher) Problems() (problems []Problem) {
	for _, v := range w.all() {
		if p := v.currentProblem(); p != nil {
			problems = append(problems, *p)
		}
	}
	return problems
}
