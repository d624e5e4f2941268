package cli

import (
	"fmt"
	"io"
	"log/slog"
	"os"
	"sync/atomic"
	"time"
)

const (
	// stderrTimeout is how long a Write waits if the reader of standard error is stuck. After one timeout, later writes
	// do not wait at all until the reader makes progress.
	stderrTimeout = 100 * time.Millisecond

	// flushTimeout is how long an exiting process waits for its queued lines to be written.
	flushTimeout = 2 * time.Second

	// maxQueuedLines is how many lines are queued for a stuck reader.
	maxQueuedLines = 256
)

// Stderr is where logs and messages go. It never blocks for long.
var Stderr = newNonBlockingWriter(os.Stderr)

// nonBlockingWriter wraps a writer that may block forever, such as a pipe whose reader is stuck. Write waits for a
// limited time, and lines that do not fit in the queue are dropped and counted.
type nonBlockingWriter struct {
	out     io.Writer
	lines   chan queuedLine
	blocked atomic.Bool
	dropped atomic.Int64
}

type queuedLine struct {
	text    []byte
	written chan struct{}
}

// newNonBlockingWriter starts a goroutine that runs for the life of the process.
func newNonBlockingWriter(out io.Writer) *nonBlockingWriter {
	w := &nonBlockingWriter{out: out, lines: make(chan queuedLine, maxQueuedLines)}
	go w.run()
	return w
}

func (w *nonBlockingWriter) run() {
	for l := range w.lines {
		_, _ = w.out.Write(l.text) // There is nowhere else to report an error.
		w.blocked.Store(false)
		close(l.written)
		if len(w.lines) > 0 {
			continue
		}
		if n := w.dropped.Swap(0); n > 0 { // Report the dropped lines once the queue is empty.
			fmt.Fprintln(w.out, withJournalLevel(slog.LevelWarn,
				fmt.Sprintf("rollcall: %d log lines were dropped, because their reader was blocked", n)))
		}
	}
}

// Write queues text and never returns an error.
func (w *nonBlockingWriter) Write(text []byte) (int, error) {
	l := queuedLine{append([]byte(nil), text...), make(chan struct{})}
	select {
	case w.lines <- l:
	default:
		w.dropped.Add(1)
		return len(text), nil
	}
	if w.blocked.Load() {
		return len(text), nil
	}
	timer := time.NewTimer(stderrTimeout)
	defer timer.Stop()
	select {
	case <-l.written:
	case <-timer.C:
		w.blocked.Store(true)
	}
	return len(text), nil
}

// flush waits until the queued lines have been written, but no longer than flushTimeout. Without it, a short delay just
// before the process exits would lose the last lines, which often say why it exits.
func (w *nonBlockingWriter) flush() {
	timer := time.NewTimer(flushTimeout)
	defer timer.Stop()
	marker := queuedLine{written: make(chan struct{})}
	select {
	case w.lines <- marker:
	case <-timer.C:
		return
	}
	select {
	case <-marker.written:
	case <-timer.C:
	}
}
