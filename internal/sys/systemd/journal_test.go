package systemd_test

import (
	"bytes"
	"fmt"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/rollcall-fleet/rollcall/internal/sys/systemd"
)

func TestOutputThatIsRedirectedIsNotTheJournal(t *testing.T) {
	var files [2]*os.File
	for i := range files {
		f, err := os.Create(filepath.Join(t.TempDir(), "file"))
		if err != nil {
			t.Fatal(err)
		}
		defer f.Close()
		files[i] = f
	}
	var stat syscall.Stat_t
	if err := syscall.Fstat(int(files[0].Fd()), &stat); err != nil {
		t.Fatal(err)
	}
	if systemd.IsJournal(files[0]) {
		t.Error("there is no journal, and a file is taken for it")
	}
	t.Setenv("JOURNAL_STREAM", fmt.Sprintf("%d:%d", stat.Dev, stat.Ino))
	if !systemd.IsJournal(files[0]) || systemd.IsJournal(files[1]) {
		t.Error("the journal is not told from another file")
	}
}

func TestLinesOfTheJournalBeginWithTheirLevel(t *testing.T) {
	var b bytes.Buffer
	log := slog.New(systemd.NewHandler(&b, func(w io.Writer) slog.Handler {
		return slog.NewTextHandler(w, &slog.HandlerOptions{Level: slog.LevelDebug, ReplaceAttr: func(_ []string, a slog.Attr) slog.Attr {
			if a.Key == slog.TimeKey {
				return slog.Attr{}
			}
			return a
		}})
	}))
	log.Debug("a")
	log.Info("b")
	log.With("service", "web").Warn("c\nd")
	log.WithGroup("g").Error("e", "n", 1)
	want := "<7>level=DEBUG msg=a\n<6>level=INFO msg=b\n<4>level=WARN msg=\"c\\nd\" service=web\n<3>level=ERROR msg=e g.n=1\n"
	if b.String() != want {
		t.Errorf("it writes\n%swant\n%s", &b, want)
	}
}
