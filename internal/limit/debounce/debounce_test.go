package debounce

import (
	"testing"
	"time"
)

func TestChangeWaitsForThoseThatFollowCloselyAndNoLonger(t *testing.T) {
	start := time.Unix(1, 0)
	var p Debouncer
	for _, step := range []struct {
		at, wait time.Duration
		why      string
	}{
		{0, 0, "it follows none"},
		{time.Millisecond, time.Millisecond, "it is the second after a rest"},
		{2 * time.Millisecond, 0, "the time is over"},
		{3 * time.Millisecond, time.Millisecond, "it is the third after a rest"},
		{4 * time.Millisecond, 0, "the time is over"},
		{5 * time.Millisecond, 19 * time.Millisecond, "they keep coming"},
		{22 * time.Millisecond, 2 * time.Millisecond, "so they do"},
		{24 * time.Millisecond, 0, "the time is over"},
		{60 * time.Millisecond, 0, "it follows none closely"},
		{61 * time.Millisecond, 9 * time.Millisecond, "it is the first to follow, but there was no rest"},
		{time.Second, 0, "it follows none closely"},
		{time.Second + time.Millisecond, time.Millisecond, "there was a rest"},
	} {
		now := start.Add(step.at)
		if wait := p.Wait(now, false); wait != step.wait {
			t.Errorf("after %s it waits %s, want %s: %s", step.at, wait, step.wait, step.why)
		} else if wait == 0 {
			p.Flushed(now)
		}
	}
}

func TestUrgentChangesSkipTheWaitUpToABound(t *testing.T) {
	start := time.Unix(1, 0)
	var p Debouncer
	for range FastChanges {
		p.Flushed(start)
	}
	now := start
	for i := range MaxUrgentBurst {
		now = now.Add(time.Millisecond)
		if wait := p.Wait(now, true); wait != UrgentDelay-time.Millisecond {
			t.Fatalf("urgent change %d waits %s", i, wait)
		}
		now = now.Add(UrgentDelay)
		if wait := p.Wait(now, true); wait != 0 {
			t.Fatalf("urgent change %d still waits %s", i, wait)
		}
		p.Flushed(now)
	}
	if wait := p.Wait(now.Add(UrgentDelay), true); wait != BusyDelay-UrgentDelay {
		t.Errorf("after %d that went ahead it waits %s", MaxUrgentBurst, wait)
	}
	now = now.Add(BusyDelay)
	p.Flushed(now) // one that has waited its time
	if wait := p.Wait(now.Add(UrgentDelay), true); wait != 0 {
		t.Errorf("after one that waited its time an urgent one waits %s", wait)
	}
}
