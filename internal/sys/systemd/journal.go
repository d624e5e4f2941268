package systemd

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"os"
	"sync"
	"syscall"
)

// LevelPrefix returns the prefix that sets a line's priority in the journal, as defined in sd-daemon(3). Without it,
// journalctl -p treats every line as INFO.
func LevelPrefix(level slog.Level) string {
	switch {
	case level >= slog.LevelError:
		return "<3>"
	case level >= slog.LevelWarn:
		return "<4>"
	case level >= slog.LevelInfo:
		return "<6>"
	default:
		return "<7>"
	}
}

// IsJournal reports whether f is connected to the journal. The presence of JOURNAL_STREAM is not enough, because a
// process with redirected output inherits it too. See systemd.exec(5).
func IsJournal(f *os.File) bool {
	info, err := f.Stat()
	if err != nil {
		return false
	}
	stat, ok := info.Sys().(*syscall.Stat_t)
	return ok && os.Getenv("JOURNAL_STREAM") == fmt.Sprintf("%d:%d", stat.Dev, stat.Ino)
}

// NewHandler returns a handler that writes each line to w with its priority prefix. The lines are formatted by the
// handler that makeInner returns, such as a slog.TextHandler.
func NewHandler(w io.Writer, makeInner func(io.Writer) slog.Handler) slog.Handler {
	out := &prefixWriter{out: w}
	return handler{makeInner(out), out}
}

type handler struct {
	slog.Handler
	out *prefixWriter
}

func (h handler) Handle(ctx context.Context, r slog.Record) error {
	h.out.mu.Lock()
	defer h.out.mu.Unlock()
	h.out.prefix = LevelPrefix(r.Level)
	return h.Handler.Handle(ctx, r)
}

func (h handler) WithAttrs(attrs []slog.Attr) slog.Handler {
	return handler{h.Handler.WithAttrs(attrs), h.out}
}
func (h handler) WithGroup(name string) slog.Handler {
	return handler{h.Handler.WithGroup(name), h.out}
}

// prefixWriter adds the priority prefix to each Write. It relies on slog's handlers writing one whole line at a time.
type prefixWriter struct {
	out io.Writer
	mu  sync.Mutex // Held while a record is written.
	// The prefix for the record that is being written.
	prefix string
}

func (w *prefixWriter) Write(line []byte) (int, error) {
	if _, err := w.out.Write(append([]byte(w.prefix), line...)); err != nil {
		return 0, err
	}
	return len(line), nil
}
