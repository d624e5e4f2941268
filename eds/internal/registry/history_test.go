package registry

import (
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/probe"
	"github.com/rollcall-fleet/rollcall/fleet"
)

// A server that restarts during a partition must not remove the endpoints that its peers keep.
func TestMassRemovalGuardKeepsEndpointsThatStoppedAnsweringDuringAServerRestart(t *testing.T) {
	for _, tt := range []struct {
		name     string
		served   bool // Whether the endpoints were served before the restart.
		restored bool
		silent   int // How many of the four endpoints stop answering.
		want     int // How many are served afterwards.
	}{
		{"most are silent and were in service", true, false, 3, 4},
		{"one is silent and was in service", true, false, 1, 3},
		{"most are silent and were out of service", false, false, 3, 1},
		{"most are silent and were in service at the time of a backup", true, true, 3, 1},
	} {
		t.Run(tt.name, func(t *testing.T) {
			opts := defaults
			opts.PriorStates, opts.IsRestored = make(PriorStates), tt.restored
			in := Input{Now: epoch, Evidence: make(map[probe.Key]probe.Evidence)}
			for n := range 4 {
				m, e := upstream(byte(n+1)), probe.Evidence{Verdict: probe.Good, Probed: true, Since: epoch}
				if n < tt.silent {
					m.Liveness, e.Verdict = fleet.Dead, probe.Silent
				}
				in.Members, in.Evidence[probe.KeyOf(m)] = append(in.Members, m), e
				opts.PriorStates[m.ID] = PriorState{State: StateHealthy, Since: epoch.Add(-time.Hour), Served: tt.served}
			}
			r := New(opts)
			r.Decide(in)
			in.Now, in.Settled = epoch.Add(2*time.Second), true
			snap, _ := r.Decide(in)
			if served, _ := snap.Services[0].Count(); served != tt.want {
				t.Errorf("%d are in service, want %d", served, tt.want)
			}
		})
	}
}

func TestStoppedEndpointsFromABackupDoNotCountAsRecordsUntilOneRuns(t *testing.T) {
	for _, isRestored := range []bool{false, true} {
		opts := defaults
		opts.IsRestored = isRestored
		r, now := New(opts), epoch
		for _, step := range []struct {
			name                    string
			settled, runs, isBackup bool
		}{
			{name: "the record is read", runs: true},
			{name: "its port refuses connections", isBackup: true},
			{name: "the server settles", settled: true, isBackup: true},
			{name: "the record changes again", settled: true, isBackup: true},
			{name: "the endpoint runs", settled: true, runs: true},
			{name: "it crashes", settled: true},
		} {
			now = now.Add(time.Second)
			m, e := upstream(1), probe.Evidence{Verdict: probe.Good, Probed: true, Since: now}
			if !step.runs {
				m.Liveness, e.Verdict = fleet.Dead, probe.Refused
			}
			evidence := map[probe.Key]probe.Evidence{probe.KeyOf(m): e}
			snap, _ := r.Decide(Input{Now: now, Settled: step.settled, Members: []*fleet.Member{m}, Evidence: evidence})
			if got, want := snap.Services[0].HasNoRecords, isRestored && step.isBackup; got != want {
				t.Errorf("restored: %t; after %q, HasNoRecords is %t", isRestored, step.name, got)
			}
		}
	}
}

// An endpoint whose state has changed since this server started keeps its own timestamp.
func TestHealthTimestampIsCopiedFromAPeerOnlyIfBothServersAgreeOnTheHealth(t *testing.T) {
	r, in := New(defaults), Input{Now: epoch, Evidence: make(map[probe.Key]probe.Evidence)}
	before := epoch.Add(-time.Hour)
	states := make(PriorStates)
	for n, was := range []string{StateHealthy, StateDead, StateHealthy} {
		m := upstream(byte(n + 1))
		in.Members, in.Evidence[probe.KeyOf(m)] = append(in.Members, m), probe.Evidence{Verdict: probe.Good, Probed: true, Since: epoch}
		states[m.ID] = PriorState{State: was, Since: before}
	}
	in.ChangedEvidence = map[probe.Key]bool{}
	r.Decide(in)
	in.Now, in.Settled = epoch.Add(2*time.Second), true
	r.Decide(in)
	changed := epoch.Add(3 * time.Second)
	in.Now, in.ChangedEvidence = changed, map[probe.Key]bool{probe.KeyOf(in.Members[2]): true}
	in.Evidence[probe.KeyOf(in.Members[2])] = probe.Evidence{Verdict: probe.Good, Probed: true, Since: changed}
	r.Decide(in)
	r.AdoptPriorStates(states)
	snap, _ := r.Decide(in)
	for i, want := range []time.Time{before, epoch, changed} {
		if h := snap.Services[0].Endpoints[i]; !h.Since.Equal(want) || !h.Served {
			t.Errorf("%s is %s since %s, want %s", h.Addr, h.State, h.Since, want)
		}
	}
}
