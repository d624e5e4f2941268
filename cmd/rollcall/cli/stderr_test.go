package cli

import (
	"bytes"
	"fmt"
	"io"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

// blockingWriter blocks each Write until release is closed.
type blockingWriter struct {
	release chan struct{}
	mu      sync.Mutex
	got     bytes.Buffer
}

func (h *blockingWriter) Write(p []byte) (int, error) {
	<-h.release
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.got.Write(p)
}

func (h *blockingWriter) text() string {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.got.String()
}

func TestAReaderThatHangsHoldsUpNobody(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := &blockingWriter{release: make(chan struct{})}
		u := newNonBlockingWriter(h)
		defer close(u.lines)
		began := time.Now()
		for n := range 1000 {
			fmt.Fprintf(u, "line %d\n", n)
		}
		if took := time.Since(began); took != stderrTimeout {
			t.Errorf("1000 lines took %s, want %s for the first one", took, stderrTimeout)
		}
		close(h.release)
		synctest.Wait()
		kept := 1 + maxQueuedLines
		missing := fmt.Sprintf("%d log lines were dropped", 1000-kept)
		if got := h.text(); !strings.HasPrefix(got, "line 0\nline 1\n") || !strings.Contains(got, fmt.Sprintf("line %d\n", kept-1)) || strings.Count(got, missing) != 1 {
			t.Errorf("written:\n%s", got)
		}
		fmt.Fprintln(u, "it reads again")
		if got := h.text(); !strings.HasSuffix(got, "it reads again\n") {
			t.Error("Write has returned before the line was written")
		}
	})
}

type failingWriter struct{}

func (failingWriter) Write([]byte) (int, error) { return 0, io.ErrClosedPipe }

func TestAReaderThatHasGoneHoldsUpNobody(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		u := newNonBlockingWriter(failingWriter{})
		defer close(u.lines)
		for range 1000 {
			if _, err := fmt.Fprintln(u, "line"); err != nil {
				t.Fatal(err)
			}
		}
	})
}

func TestLastLinesReachASlowReaderBeforeTheProcessExits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		reader := &blockingWriter{release: make(chan struct{})}
		w := newNonBlockingWriter(reader)
		defer close(w.lines)
		time.AfterFunc(flushTimeout/2, func() { close(reader.release) })
		fmt.Fprintln(w, "first")
		fmt.Fprintln(w, "last")
		w.flush()
		if got := reader.text(); got != "first\nlast\n" {
			t.Errorf("the reader got %q, want both lines", got)
		}
	})
}

func TestStuckReaderDelaysTheExitOnlyUntilTheTimeout(t *testing.T) {
	for _, lines := range []int{1, 2 * maxQueuedLines} {
		synctest.Test(t, func(t *testing.T) {
			reader := &blockingWriter{release: make(chan struct{})}
			w := newNonBlockingWriter(reader)
			defer close(w.lines)
			defer close(reader.release)
			for range lines {
				fmt.Fprintln(w, "line")
			}
			began := time.Now()
			w.flush()
			if took := time.Since(began); took != flushTimeout {
				t.Errorf("with %d lines, flushing took %s, want %s", lines, took, flushTimeout)
			}
		})
	}
}
