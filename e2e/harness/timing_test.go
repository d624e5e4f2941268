package harness

import (
	"testing"
	"time"
)

func TestStallMeterSubtractsOnlyTheStallsWithinAPeriod(t *testing.T) {
	hourAgo := time.Now().Add(-time.Hour)
	at := func(seconds time.Duration) time.Time { return hourAgo.Add(seconds * time.Second) }
	m := StallMeter{lastTick: time.Now(), stalls: [][2]time.Time{
		{at(1), at(2)}, {at(8), at(11)}, {at(13), at(15)}, {at(19), at(25)}, {at(30), at(40)},
	}}
	if got := m.Elapsed(at(10), at(20)); got != 6*time.Second {
		t.Errorf("the elapsed time is %s, want 6s", got)
	}
}
