package reload

import (
	"log/slog"
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"time"
)

// To open it again would wait for a writer, and no other file would be followed meanwhile.
func TestPipeIsReadOnce(t *testing.T) {
	pipe := filepath.Join(t.TempDir(), "f")
	if err := syscall.Mkfifo(pipe, 0o600); err != nil {
		t.Fatal(err)
	}
	f, reads := &Watcher{Logger: slog.New(slog.DiscardHandler)}, 0
	_, err := Watch(f, Source[int]{Paths: []string{pipe}, Read: func() (int, error) {
		reads++
		return reads, os.Chtimes(pipe, time.Time{}, time.Unix(1, 0)) // as a writer changes it
	}})
	if f.Poll(); reads != 1 || err != nil {
		t.Errorf("it is read %d times, %v", reads, err)
	}
}
