package main

import "testing"

func TestOnlySustainedGrowthCountsAsALeak(t *testing.T) {
	for name, tt := range map[string]struct {
		goroutines func(round int) int
		wantFlat   bool
	}{
		"constant":             {func(int) int { return 200 }, true},
		"growth while warming": {func(round int) int { return 50 + 10*min(round, 15) }, true},
		"a spike at the end":   {func(round int) int { return 200 + 500*(round/58) }, true},
		"one more each round":  {func(round int) int { return 200 + round }, false},
		"a step that stays":    {func(round int) int { return 200 + 30*(round/40) }, false},
	} {
		var samples []usage
		for round := range 60 {
			samples = append(samples, usage{float64(tt.goroutines(round)), 50, 8, 60})
		}
		if err := checkFlat(measureTrends(samples)); (err == nil) != tt.wantFlat {
			t.Errorf("%s: got the error %v, want flat to be %t", name, err, tt.wantFlat)
		}
	}
}

func TestMissingMetricIsNotTakenForZero(t *testing.T) {
	if u, err := parseUsage("# TYPE go_goroutines gauge\ngo_goroutines 12\n"); err == nil || u[0] != 12 {
		t.Errorf("got %v and the error %v, want 12 goroutines and an error about the other metrics", u, err)
	}
}
