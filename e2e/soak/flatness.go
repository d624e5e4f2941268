package main

import (
	"errors"
	"fmt"
	"slices"
)

// minSamples is the number of rounds below which a trend means nothing.
const minSamples = 20

// trend compares the use of a resource early and late in the run.
type trend struct {
	resource
	early, late, peak float64
}

// limit returns the highest late value that counts as flat.
func (t trend) limit() float64 { return t.early*(1+t.maxGrowth) + t.slack }

// measureTrends compares the second quarter of the samples with the last. The first quarter is left out because caches
// and pools are still filling. It uses medians, because a single sample depends on how many clients happen to be
// connected to this server. It returns nil if there are too few samples.
func measureTrends(samples []usage) []trend {
	if len(samples) < minSamples {
		return nil
	}
	var trends []trend
	quarter := len(samples) / 4
	for i, r := range resources {
		var values []float64
		for _, s := range samples {
			values = append(values, s[i])
		}
		trends = append(trends, trend{
			resource: r,
			early:    median(values[quarter : 2*quarter]),
			late:     median(values[len(values)-quarter:]),
			peak:     slices.Max(values),
		})
	}
	return trends
}

func median(values []float64) float64 { return slices.Sorted(slices.Values(values))[len(values)/2] }

// checkFlat returns an error for each resource that has grown beyond its limit.
func checkFlat(trends []trend) error {
	var errs []error
	for _, t := range trends {
		if t.late > t.limit() {
			errs = append(errs, fmt.Errorf("%s has grown from %.1f to %.1f %s, and the limit is %.1f: compare its profiles",
				survivor, t.early, t.late, t.name, t.limit()))
		}
	}
	return errors.Join(errs...)
}
