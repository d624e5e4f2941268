// Package logthrottle keeps what repeats from filling the log, such as what a loop reports at each turn
// or strangers cause: it is logged the first time, and once a minute from then on.
package logthrottle

import (
	"context"
	"log/slog"
	"maps"
	"sync"
	"time"
)

const (
	Window = time.Minute // in which a line is logged once
	Most   = 64          // lines in it: an error may have another text each time, and strangers cause some
)

// Logger returns a logger that leaves out the lines that it has logged within the last minute.
func Logger(l *slog.Logger) *slog.Logger {
	return slog.New(handler{l.Handler(), NewLines()})
}

type handler struct {
	slog.Handler
	lines *Lines
}

// Handle implements slog.Handler.
func (h handler) Handle(ctx context.Context, r slog.Record) error {
	line := r.Message
	r.Attrs(func(a slog.Attr) bool {
		line += " " + a.String()
		return true
	})
	if !h.lines.Due(line, r.Time) {
		return nil
	}
	return h.Handler.Handle(ctx, r)
}

// WithAttrs implements slog.Handler.
func (h handler) WithAttrs(attrs []slog.Attr) slog.Handler {
	return Logger(slog.New(h.Handler.WithAttrs(attrs))).Handler()
}

// WithGroup implements slog.Handler.
func (h handler) WithGroup(name string) slog.Handler {
	return Logger(slog.New(h.Handler.WithGroup(name))).Handler()
}

// Lines remembers what was logged within the last minute. Any goroutine may call its methods.
type Lines struct {
	mu     sync.Mutex
	logged map[string]time.Time
}

// NewLines returns Lines of which none was logged.
func NewLines() *Lines { return &Lines{logged: make(map[string]time.Time)} }

// Due reports whether a line, or one of its kind, is to be logged now, and takes it for logged then.
func (l *Lines) Due(line string, now time.Time) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	maps.DeleteFunc(l.logged, func(_ string, at time.Time) bool { return now.Sub(at) >= Window })
	if _, known := l.logged[line]; known || len(l.logged) >= Most {
		return false
	}
	l.logged[line] = now
	return true
}
