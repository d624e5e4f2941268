package admit

import (
	"log/slog"
	"testing"
	"time"
)

func TestWarningsAboutRefusedMembersAreRateLimited(t *testing.T) {
	a := &Admission{}
	now := time.Now()
	warnings := 0
	for range 10_000 {
		if a.nextRefusalLogLevel(now) == slog.LevelWarn {
			warnings++
		}
	}
	if warnings != maxWarningsPerMinute {
		t.Errorf("got %d warnings, want maxWarningsPerMinute", warnings)
	}
	if a.nextRefusalLogLevel(now.Add(time.Minute)) != slog.LevelWarn {
		t.Error("a refusal a minute later is not logged as a warning")
	}
}
