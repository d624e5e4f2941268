package main

import (
	"errors"
	"fmt"
	"slices"
)

const (
	// numCheckpoints is how often the survivor's resources are measured for the comparison, at even intervals.
	numCheckpoints = 4
	// minRunForFlatness is the shortest run in which the survivor has warmed up by the first checkpoint. Until then,
	// it remembers more and more members that have died.
	minRunForFlatness = numCheckpoints * forgetAfter
)

// medianUsage returns the median of each resource, which a single unusual sample does not affect. It returns nil if
// there are no samples.
func medianUsage(samples []usage) usage {
	if len(samples) == 0 {
		return nil
	}
	medians := make(usage, len(resources))
	for i := range resources {
		var values []float64
		for _, s := range samples {
			values = append(values, s[i])
		}
		slices.Sort(values)
		medians[i] = values[len(values)/2]
	}
	return medians
}

// limit returns the highest value that counts as flat, given the value at the first checkpoint.
func (r resource) limit(first float64) float64 { return first*(1+r.maxGrowth) + r.slack }

// checkFlat returns an error for each resource that has grown beyond its limit between the first checkpoint and the
// last.
func checkFlat(checkpoints []usage) error {
	var errs []error
	first, last := checkpoints[0], checkpoints[len(checkpoints)-1]
	for i, r := range resources {
		if last[i] > r.limit(first[i]) {
			errs = append(errs, fmt.Errorf("%s has grown from %.1f to %.1f %s, above the limit of %.1f",
				survivor, first[i], last[i], r.name, r.limit(first[i])))
		}
	}
	return errors.Join(errs...)
}
