package main

import (
	"slices"
	"strings"
	"testing"
)

func TestGrowthOfAnyResourceCountsAsALeak(t *testing.T) {
	first := usage{160, 46, 8, 48}
	if err := checkFlat([]usage{first, {300, 90, 16, 96}, {168, 49, 8.5, 50}}); err != nil {
		t.Errorf("a passing peak and a little noise count as a leak: %v", err)
	}
	for i, r := range resources {
		last := slices.Clone(first)
		last[i] *= 1.3
		if err := checkFlat([]usage{first, first, last}); err == nil || !strings.Contains(err.Error(), r.name) {
			t.Errorf("30%% more %s give the error %v", r.name, err)
		}
	}
}

func TestOneUnusualSampleDoesNotAffectACheckpoint(t *testing.T) {
	got := medianUsage([]usage{{900, 46, 8, 48}, {160, 47, 30, 48}, {161, 46, 8, 1}})
	if want := (usage{161, 46, 8, 48}); !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestMetricIsSummedOverItsLabelsAndMustExist(t *testing.T) {
	const metrics = "# TYPE clients gauge\nclients{api=\"ads\"} 1\nclients{api=\"rest\"} 2\nclients_behind 7\n"
	if sum, err := sumMetric(metrics, "clients"); sum != 3 || err != nil {
		t.Errorf("got %v and the error %v, want 3", sum, err)
	}
	if sum, err := sumMetric(metrics, "agents"); err == nil {
		t.Errorf("a missing metric has the value %v", sum)
	}
}
