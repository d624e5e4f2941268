package decide

import (
	"testing"
	"time"
)

func TestClientsWaitUntilASuspendedServerHasRefreshedItsState(t *testing.T) {
	start := time.Unix(1000, 0)
	at := func(ms int) time.Time { return start.Add(time.Duration(ms) * time.Millisecond) }
	for name, tt := range map[string]struct {
		refreshed int // When the pool is refreshed, in ms after the pause. Zero means never.
		known     int // When no challenges, probes or overrides are outstanding any more.
		until     int
	}{
		"at once":               {refreshed: 1, known: 10, until: 200},
		"a slow pool":           {refreshed: 700, known: 700, until: 700},
		"a new endpoint":        {refreshed: 100, known: 1500, until: 1500},
		"no member answers":     {known: 0, until: 3000},
		"an endpoint is silent": {refreshed: 1, known: 10_000, until: 3000},
	} {
		var r resumeTracker
		if missing, _ := r.checkCatchUp(start, time.Time{}, func() bool { return true }); missing {
			t.Errorf("%s: the server is catching up although it was not paused", name)
		}
		if !r.observePause(at(0), at(0)) || r.observePause(at(0), at(1)) {
			t.Errorf("%s: the pause was not observed exactly once", name)
		}
		for now := 0; ; {
			refreshed := start.Add(-time.Hour)
			if tt.refreshed > 0 && now >= tt.refreshed {
				refreshed = at(tt.refreshed)
			}
			missing, due := r.checkCatchUp(at(now), refreshed, func() bool { return now < tt.known })
			if !missing {
				if now != tt.until {
					t.Errorf("%s: caught up after %d ms, want %d", name, now, tt.until)
				}
				break
			}
			if !due.After(at(now)) {
				t.Fatalf("%s: after %d ms, the next check is due at %v, want a later time", name, now, due)
			}
			now++
		}
	}
}

// Each pause during the catch-up starts the wait again, up to maxResumeRestarts times.
func TestRepeatedServerPausesDoNotKeepClientsWaitingForever(t *testing.T) {
	var r resumeTracker
	now := time.Unix(1000, 0)
	// isWaitingAfterPause lets a minute pass, and reports whether clients must wait although nothing was refreshed.
	isWaitingAfterPause := func() bool {
		now = now.Add(time.Minute)
		r.observePause(now, now)
		waiting, _ := r.checkCatchUp(now, time.Time{}, func() bool { return true })
		return waiting
	}
	for range 2 { // The count starts again once the server has answered its clients.
		for pause := range 1 + maxResumeRestarts {
			if !isWaitingAfterPause() {
				t.Fatalf("clients get the outdated state after pause %d", pause+1)
			}
		}
		if isWaitingAfterPause() {
			t.Fatal("a server that is paused again and again never answers its clients")
		}
	}
}
