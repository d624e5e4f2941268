package main

import (
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/rollcall-fleet/rollcall/e2e/scenarios/stops"
)

const tableHeader = "| Setup | Build | Stops | Unconfirmed | With a warning | Confirmed, but lost a request | Requests " +
	"| Not sent | Lost | Lost by confirmed stops | Lost by unconfirmed stops | Lost otherwise | Median | 99th percentile | Longest |"

// printTable prints the rows that have any stops, and the total of each build.
func printTable(w io.Writer, rows []*row) error {
	lines := []string{tableHeader, strings.Repeat("|---", strings.Count(tableHeader, "|")-1) + "|"}
	var builds []string
	totals := make(map[string]*stops.Result)
	for _, r := range rows {
		if len(r.Took) == 0 {
			continue
		}
		if totals[r.build] == nil {
			builds = append(builds, r.build)
			totals[r.build] = new(stops.Result)
		}
		totals[r.build].Add(r.Result)
		lines = append(lines, formatRow(r.setup, r.build, &r.Result))
	}
	for _, build := range builds {
		lines = append(lines, formatRow("all", build, totals[build]))
	}
	_, err := fmt.Fprintln(w, strings.Join(lines, "\n"))
	return err
}

func formatRow(setup, build string, r *stops.Result) string {
	return fmt.Sprintf("| %s | %s | %d | %d | %d | %d | %d | %d | %d | %d | %d | %d | %s |", setup, build,
		len(r.Took), r.Unconfirmed, r.Warned, r.Lossy,
		r.Requests, r.Skipped, r.Lost, r.LostByConfirmed, r.LostByUnconfirmed, r.LostOtherwise(), formatTimes(r.Took, " | "))
}

// formatTimes returns the median, the 99th percentile and the maximum, by the nearest-rank method.
func formatTimes(took []time.Duration, separator string) string {
	if len(took) == 0 {
		return "no times"
	}
	sorted := slices.Sorted(slices.Values(took))
	var times []string
	for _, percent := range []int{50, 99, 100} {
		times = append(times, fmt.Sprintf("%d ms", sorted[(len(sorted)*percent+99)/100-1].Milliseconds()))
	}
	return strings.Join(times, separator)
}
