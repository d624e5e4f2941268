package main

import (
	"fmt"
	"strings"
	"time"
)

// target holds a benchmark's limits for the median, the 99th percentile and the maximum of its results. Zero means no
// limit, unless enforceZeroMax is set. Counts and sizes are packed into a time.Duration as that many milliseconds.
type target struct {
	median, p99, max time.Duration
	enforceZeroMax   bool // If true, a max of zero is a limit too.
}

func wantP99(d time.Duration) target { return target{p99: d} }
func wantMax(d time.Duration) target { return target{max: d} }
func wantCount(n int) target         { return target{max: encodeCount(n), enforceZeroMax: true} }

var wantZero = wantCount(0)

// verdict describes the targets and whether they were met.
func (w target) verdict(median, p99, longest time.Duration, u unit) string {
	var parts []string
	met := true
	check := func(name string, got, limit time.Duration, applies bool) {
		if applies {
			parts = append(parts, fmt.Sprintf("%s ≤ %s", name, u.format(limit)))
			met = met && got <= limit
		}
	}
	check("median", median, w.median, w.median > 0)
	check("99 %", p99, w.p99, w.p99 > 0)
	check("max", longest, w.max, w.max > 0 || w.enforceZeroMax)
	switch {
	case len(parts) == 0:
		return ""
	case met:
		return strings.Join(parts, ", ") + ": met"
	default:
		return strings.Join(parts, ", ") + ": MISSED"
	}
}

// format formats a result with its unit.
func (u unit) format(d time.Duration) string {
	switch u {
	case count:
		return fmt.Sprint(d.Milliseconds())
	case kilobytes:
		return fmt.Sprintf("%d KB", d.Milliseconds())
	case percent:
		return fmt.Sprintf("%d %%", d.Milliseconds())
	}
	return fmt.Sprintf("%.1f ms", millis(d))
}
