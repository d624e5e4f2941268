package overridejson

import (
	"testing"
	"time"
)

func TestDurationParserAcceptsDaysAsAUnit(t *testing.T) {
	for text, want := range map[string]time.Duration{
		"30m": 30 * time.Minute, "1h30m": 90 * time.Minute, "7d": 168 * time.Hour, "1d12h": 36 * time.Hour, "366d": 366 * 24 * time.Hour,
		"": 0, "7": 0, "d": 0, "1d-1h": 0, "-1d": 0, "0d": 0, "367d": 0, "99999d": 0, "1w": 0, "1d 1h": 25 * time.Hour,
	} {
		if got, err := ParseDuration(text); got != want || (err != nil) != (want == 0) {
			t.Errorf("ParseDuration(%q) unexpectedly returns %v, %v", text, got, err)
		}
	}
}
