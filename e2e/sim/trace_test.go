package sim

import (
	"bytes"
	"fmt"
	"log/slog"
	"os"
	"strings"
	"sync"
	"time"
)

// trace records the models' events and the product's logs in one sequence. It has its own lock, because the product logs
// without holding the world's.
type trace struct {
	began time.Time

	mu    sync.Mutex
	lines []traceLine
}

type traceLine struct {
	at    time.Time
	text  string
	isLog bool
}

func (t *trace) add(text string, isLog bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.lines = append(t.lines, traceLine{time.Now(), text, isLog})
}

func (w *world) tracef(format string, args ...any) { w.trace.add(fmt.Sprintf(format, args...), false) }

// format returns the lines since the given time, each with the seconds since the fleet started.
func (t *trace) format(since time.Time, withLogs bool) string {
	t.mu.Lock()
	defer t.mu.Unlock()
	var b strings.Builder
	for _, line := range t.lines {
		if !line.at.Before(since) && (withLogs || !line.isLog) {
			fmt.Fprintf(&b, "%9.3f %s\n", line.at.Sub(t.began).Seconds(), line.text)
		}
	}
	return b.String()
}

// save writes the whole trace to a new file, and returns its name.
func (t *trace) save(seed uint64) (string, error) {
	file, err := os.CreateTemp("", fmt.Sprintf("rollcall-sim-%d-*.log", seed))
	if err != nil {
		return "", err
	}
	defer file.Close()
	_, err = file.WriteString(t.format(t.began, true))
	return file.Name(), err
}

// processLog adds a process's log to the trace.
type processLog struct {
	trace   *trace
	process *process
}

func (l processLog) logger() *slog.Logger {
	omitTime := func(_ []string, a slog.Attr) slog.Attr {
		if a.Key == slog.TimeKey {
			return slog.Attr{}
		}
		return a
	}
	return slog.New(slog.NewTextHandler(l, &slog.HandlerOptions{ReplaceAttr: omitTime}))
}

func (l processLog) Write(line []byte) (int, error) {
	if l.process.isDead.Load() {
		return len(line), nil
	}
	if bytes.HasPrefix(line, []byte("level=WARN")) {
		l.process.warnings.Add(1)
	}
	l.trace.add(fmt.Sprintf("    [%s] %s", l.process.name, bytes.TrimSpace(line)), true)
	return len(line), nil
}
