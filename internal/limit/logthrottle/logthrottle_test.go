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

func TestALineIsAllowedAgainAfterTheGivenWindow(t *testing.T) {
	lines, start := NewLines(10*time.Second), time.Now()
	for second := range 25 {
		now := start.Add(time.Duration(second) * time.Second)
		if got, want := lines.Allow("denied", now), second%10 == 0; got != want {
			t.Errorf("after %d s, Allow returned %t, want %t", second, got, want)
		}
	}
}

func TestLinesOfManyKindsAreBounded(t *testing.T) {
	lines, logged := NewLines(Window), 0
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
