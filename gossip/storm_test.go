//go:build !race || long

package gossip

import (
	"log/slog"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/testutil/prereq"
)

const stormWarning = "other members keep suspecting this one"

func TestOnlyALongSeriesOfRefutationsInALargePoolIsAStorm(t *testing.T) {
	series := func(gap time.Duration, n int) []time.Duration { return slices.Repeat([]time.Duration{gap}, n) }
	storm := series(time.Second, 120)
	for name, tt := range map[string]struct {
		profile           Profile
		members           int
		gaps              []time.Duration // The time before each refutation.
		warnings, withWAN int
	}{
		"a storm":                        {LAN, minStormMembers, storm, 1, 1},
		"a storm despite wan":            {WAN, minStormMembers, storm, 1, 0},
		"a storm with a lull":            {LAN, minStormMembers, slices.Concat(storm, series(time.Minute, 1), storm), 1, 1},
		"two storms":                     {LAN, minStormMembers, slices.Concat(storm, series(time.Hour, 1), storm), 2, 2},
		"a small pool":                   {LAN, minStormMembers - 1, storm, 0, 0},
		"a burst":                        {LAN, minStormMembers, series(100*time.Millisecond, 250), 0, 0},
		"occasional refutations":         {LAN, minStormMembers, series(time.Minute, 100), 0, 0},
		"a storm that delays the member": {LAN, minStormMembers, series(20*time.Second, 3), 1, 1},
	} {
		synctest.Test(t, func(t *testing.T) {
			logs := newLogRecorder(slog.LevelWarn)
			d := stormDetector{log: logs.logger(), profile: tt.profile, countMembers: func(time.Time) int { return tt.members }}
			for _, gap := range tt.gaps {
				time.Sleep(gap)
				d.onRefuted()
			}
			warnings := logs.grep(stormWarning, "losing packets", "fewer upstreams")
			if len(warnings) != tt.warnings || len(logs.grep("--profile wan")) != tt.withWAN {
				t.Errorf("%s: the warnings are %q, want %d, of which %d suggest wan", name, warnings, tt.warnings, tt.withWAN)
			}
		})
	}
}

// CPU time is free in virtual time, so delayed packets stand in for a starved machine.
func TestLateAnswersCauseAStormWarningButRoutineEventsDoNot(t *testing.T) {
	prereq.LongSimulation(t)
	synctest.Test(t, func(t *testing.T) {
		const n = minStormMembers + 10
		w := newSimNetwork(t, 13)
		pools := w.fleet(n)
		assertCalm := func(event string) {
			t.Helper()
			w.within(time.Minute, "all see each other after "+event, all(pools, fleet.Alive, len(pools)))
			time.Sleep(stormDuration)
			if warnings := w.logs.grep(stormWarning); len(warnings) > 0 {
				t.Fatalf("%s caused a warning: %s", event, warnings[0])
			}
		}
		for i := 1; i < n; i++ {
			old := pools[i]
			pools[i] = w.open(Options{Seeds: seedOf(pools[0])})
			_ = old.Leave(t.Context())
			time.Sleep(time.Second)
		}
		assertCalm("a deploy")

		w.net.Cut(addrs(pools[n/2:])...)
		time.Sleep(40 * time.Second)
		w.net.Heal(addrs(pools[n/2:])...)
		assertCalm("a healed partition")

		w.net.Cut(addrs(pools[n-5:])...)
		pools = pools[:n-5]
		assertCalm("a lost machine")

		w.net.Lag(pools[1].Self().Gossip, 3*time.Second)
		w.within(3*time.Minute, "the late member warns", func() bool { return len(w.logs.grep(stormWarning)) > 0 })
	})
}
