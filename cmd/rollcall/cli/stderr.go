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
	stderrWait = 100 * time.Millisecond

	// maxQueuedLines is how many lines are queued for a stuck reader.
	stderrLines = 256
)

// Stderr is where logs and messages go. It never blocks for long.
var Stderr = newUnblocked(os.Stderr)

// nonBlockingWriter wraps a writer that may block forever, such as a pipe whose reader is stuck. Write waits for a
// limited time, and lines that do not fit in the queue are dropped and counted.
type unblocked struct {
	to      io.Writer
	lines   chan line
	blocked atomic.Bool
	dropped atomic.Int64
}

type line struct {
	text    []byte
	written chan struct{}
}

// newNonBlockingWriter starts a goroutine that runs for the life of the process.
func newUnblocked(to io.Writer) *unblocked {
	u := &unblocked{to: to, lines: make(chan line, stderrLines)}
	go u.run()
	return u
}

func (u *unblocked) run() {
	for l := range u.lines {
		_, _ = u.to.Write(l.text) // There is nowhere else to report an error.
		u.blocked.Store(false)
		close(l.written)
		if len(u.lines) > 0 {
			continue
		}
		if n := u.dropped.Swap(0); n > 0 { // Report the dropped lines once the queue is empty.
			fmt.Fprintln(u.to, inJournal(slog.LevelWarn, fmt.Sprintf("rollcall: %d log lines were dropped, since their reader did not read", n)))
		}
	}
}

// Write queues text and never returns an error.
func (u *unblocked) Write(text []byte) (int, error) {
	l := line{append([]byte(nil), text...), make(chan struct{})}
	select {
	case u.lines <- l:
	default:
		u.dropped.Add(1)
		return len(text), nil
	}
	if u.blocked.Load() {
		return len(text), nil
	}
	timer := time.NewTimer(stderrWait)
	defer timer.Stop()
	select {
	case <-l.written:
	case <-timer.C:
		u.blocked.Store(true)
	}
	return len(text), nil
}
