package notify

import (
	"testing"
	"time"
)

func TestReceiverSaysInSecondsOrByADateWhenToTryAgain(t *testing.T) {
	now := time.Date(2026, 7, 1, 12, 0, 0, 0, time.UTC)
	for text, want := range map[string]time.Duration{
		"": 0, "soon": 0, "-5": 0, "90": 90 * time.Second, "99999999999": maxRetryAfter,
		"Wed, 01 Jul 2026 12:01:30 GMT": 90 * time.Second, "Wed, 01 Jul 2026 11:00:00 GMT": 0, "Thu, 02 Jul 2026 12:00:00 GMT": maxRetryAfter,
	} {
		if got := parseRetryAfter(text, now); got != want {
			t.Errorf("%q is %v, want %v", text, got, want)
		}
	}
}
