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

// Level is what a line of that level begins with in the journal, as sd-daemon(3) defines it. Without it
// journalctl -p takes each line for INFO.
func Level(level slog.Level) string {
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

// IsJournal reports whether f leads to the journal. systemd says so in a variable, which a process whose
// output was redirected has, too: systemd.exec(5).
func IsJournal(f *os.File) bool {
	info, err := f.Stat()
	if err != nil {
		return false
	}
	stat, ok := info.Sys().(*syscall.Stat_t)
	return ok && os.Getenv("JOURNAL_STREAM") == fmt.Sprintf("%d:%d", stat.Dev, stat.Ino)
}

// NewHandler returns the handler that write makes for a writer, whose lines go to w with their level
// at the beginning.
func NewHandler(w io.Writer, write func(io.Writer) slog.Handler) slog.Handler {
	l := &leveled{to: w}
	return handler{write(l), l}
}

type handler struct {
	slog.Handler
	out *leveled
}

func (h handler) Handle(ctx context.Context, r slog.Record) error {
	h.out.mu.Lock()
	defer h.out.mu.Unlock()
	h.out.level = Level(r.Level)
	return h.Handler.Handle(ctx, r)
}

func (h handler) WithAttrs(attrs []slog.Attr) slog.Handler {
	return handler{h.Handler.WithAttrs(attrs), h.out}
}
func (h handler) WithGroup(name string) slog.Handler {
	return handler{h.Handler.WithGroup(name), h.out}
}

// leveled receives a whole line with each Write, as slog's handlers send it.
type leveled struct {
	to    io.Writer
	mu    sync.Mutex // held while a record is written
	level string
}

func (l *leveled) Write(line []byte) (int, error) {
	if _, err := l.to.Write(append([]byte(l.level), line...)); err != nil {
		return 0, err
	}
	return len(line), nil
}
