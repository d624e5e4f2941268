package logthrottle

import (
	"bytes"
	"errors"
	"log/slog"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestALineIsLoggedOnceAMinute(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log bytes.Buffer
		l := Logger(slog.New(slog.NewTextHandler(&log, nil)))
		turns := func(text string, n int) {
			for range n {
				l.Warn("not stored", "err", errors.New(text))
				time.Sleep(time.Second)
			}
		}
		turns("disk full", 60)
		if n := strings.Count(log.String(), "disk full"); n != 1 {
			t.Errorf("it is logged %d times in the first minute", n)
		}
		turns("disk full", 60)
		turns("disk broken", 1)
		if n := strings.Count(log.String(), "disk full"); n != 2 || !strings.Contains(log.String(), "disk broken") {
			t.Errorf("after two minutes and another error the log is\n%s", log.String())
		}
	})
}

func TestLinesOfManyKindsAreBounded(t *testing.T) {
	lines, logged := NewLines(), 0
	now := time.Now()
	for i := range 10_000 {
		if lines.Allow(strconv.Itoa(i), now) {
			logged++
		}
	}
	if logged != MaxLines || len(lines.logged) > MaxLines {
		t.Errorf("%d lines were logged and %d are remembered, want %d", logged, len(lines.logged), MaxLines)
	}
}
