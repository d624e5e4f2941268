package gossip

import (
	"context"
	"log"
	"log/slog"
	"strings"
	"time"

	"github.com/rollcall-fleet/rollcall/internal/limit/logthrottle"
)

// noContext is for log lines that no request or caller stands behind.
var noContext = context.Background()

// levels are the prefixes that memberlist 0.7.0 writes.
var levels = []struct {
	prefix string
	level  slog.Level
}{
	{"[DEBUG] ", slog.LevelDebug},
	{"[INFO] ", slog.LevelInfo},
	{"[WARN] ", slog.LevelWarn},
	{"[ERR] ", slog.LevelError},
	{"[ERROR] ", slog.LevelError},
	{"Err: ", slog.LevelError},
}

// bridge returns the logger to give to memberlist: its lines go to log at the
// level that they name. drains reports whether a member has said that it leaves.
func bridge(to *slog.Logger, quiet *throttle, drains func(name string) bool) *log.Logger {
	return log.New(bridgeWriter{log: to, quiet: quiet, drains: drains}, "", 0)
}

type bridgeWriter struct {
	log    *slog.Logger
	quiet  *throttle
	drains func(name string) bool
}

// Write takes one line of memberlist's.
func (w bridgeWriter) Write(p []byte) (int, error) {
	level, msg := parseLine(string(p))
	if suspect, ok := strings.CutPrefix(msg, "memberlist: Suspect "); ok {
		if name, _, _ := strings.Cut(suspect, " "); w.drains(name) {
			level = slog.LevelDebug // it has left, and others are about to say so
		}
	}
	if strings.HasSuffix(msg, ": operation was canceled") {
		level = slog.LevelDebug // a connection that was being made when this member left
	}
	w.log.Log(noContext, w.quiet.level(kind(msg), level), msg)
	return len(p), nil
}

func parseLine(line string) (slog.Level, string) {
	line = strings.TrimSuffix(line, "\n")
	for _, l := range levels {
		if msg, ok := strings.CutPrefix(line, l.prefix); ok {
			return l.level, msg
		}
	}
	return slog.LevelInfo, line
}

// kind is what a line has in common with its repeats: its first words and the
// address, without the port, that it came from. What follows the first words is
// often the sender's to choose.
func kind(msg string) string {
	words := strings.SplitN(msg, " ", 5)
	key := strings.Join(words[:min(len(words), 4)], " ")
	if i := strings.LastIndex(msg, " from="); i >= 0 {
		from := msg[i:]
		if j := strings.LastIndex(from, ":"); j >= 0 {
			from = from[:j]
		}
		key += from
	}
	return key
}

// throttle keeps strangers from filling the log.
type throttle struct{ lines *logthrottle.Lines }

func newThrottle() *throttle { return &throttle{logthrottle.NewLines()} }

// level returns the level at which to log a line of this kind: want, or debug
// when it is a repeat.
func (t *throttle) level(kind string, want slog.Level) slog.Level {
	if want > slog.LevelDebug && !t.lines.Due(kind, time.Now()) {
		return slog.LevelDebug
	}
	return want
}
