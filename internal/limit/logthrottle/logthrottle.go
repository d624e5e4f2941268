// Package logthrottle stops repeated messages from flooding the log, such as errors from a retry loop or from
// unauthenticated clients. A message is logged the first time, and then at most once per window, usually a minute.
package logthrottle

import (
	"context"
	"log/slog"
	"maps"
	"sync"
	"time"
)

const (
	Window = time.Minute // Logger logs a line at most once per Window.
	// Limits distinct lines per window, because an error's text can vary and remote clients can influence it.
	MaxLines = 64
)

// Logger returns a logger that suppresses lines that it has already logged within the last Window.
func Logger(l *slog.Logger) *slog.Logger {
	return slog.New(handler{l.Handler(), NewLines(Window)})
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
	if !h.lines.Allow(line, r.Time) {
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

// Lines remembers what was logged recently. Use it instead of Logger if the attributes of a repeated line vary, or if
// you need a different window. It is safe for concurrent use.
type Lines struct {
	window time.Duration

	mu     sync.Mutex
	logged map[string]time.Time
}

// NewLines returns a Lines that allows each line once per window.
func NewLines(window time.Duration) *Lines {
	return &Lines{window: window, logged: make(map[string]time.Time)}
}

// Allow reports whether line should be logged now, and if so, records it as logged. The line can be any key that
// identifies a kind of message.
func (l *Lines) Allow(line string, now time.Time) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	maps.DeleteFunc(l.logged, func(_ string, at time.Time) bool { return now.Sub(at) >= l.window })
	if _, known := l.logged[line]; known || len(l.logged) >= MaxLines {
		return false
	}
	l.logged[line] = now
	return true
}
