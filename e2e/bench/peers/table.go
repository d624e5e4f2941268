package main

import (
	"fmt"
	"io"
	"slices"
	"strings"
)

// column is one measured quantity.
type column int

const (
	columnStart column = iota
	columnCrash
	columnRolling
	columnHangOfFive
	columnHangOfTwo
	columnSlow
	columnFailing
	columnMachine
	columnReload
	columnOnlyCopy
	columnLongestWait
	columnUpload
	columnDownload
	numColumns
)

// describe returns the heading of a column, and the format of its values.
func (c column) describe() (heading, format string) {
	switch c {
	case columnStart:
		return "Start to first request", "%.0f ms"
	case columnCrash:
		return "Lost to `kill -9`", "%.0f"
	case columnRolling:
		return "Lost in a rolling restart", "%.0f"
	case columnHangOfFive:
		return "Lost to a hang of one of five", "%.0f"
	case columnHangOfTwo:
		return "Lost to a hang of one of two", "%.0f"
	case columnSlow:
		return "Share of a slow endpoint", "%.1f%%"
	case columnFailing:
		return "Share of a failing endpoint", "%.1f%%"
	case columnMachine:
		return "Lost when a machine fails", "%.0f"
	case columnReload:
		return "Lost in ten reloads", "%.0f"
	case columnOnlyCopy:
		return "Lost as the only copy restarts", "%.0f"
	case columnLongestWait:
		return "Longest wait for it", "%.1f s"
	case columnUpload:
		return "HTTPS upload", "%.1f MB/s"
	default:
		return "HTTPS download", "%.1f MB/s"
	}
}

// isSpeed reports whether higher values are better.
func (c column) isSpeed() bool { return c == columnUpload || c == columnDownload }

// samples holds the results of a stack's trials.
type samples map[column][]float64

func (s samples) add(c column, value float64) { s[c] = append(s[c], value) }

// median requires at least one value.
func median(values []float64) float64 {
	sorted := slices.Sorted(slices.Values(values))
	return (sorted[(len(sorted)-1)/2] + sorted[len(sorted)/2]) / 2
}

// cell formats the median of a column, followed by the worst trial if that differs.
func (s samples) cell(c column) string {
	if len(s[c]) == 0 {
		return ""
	}
	_, format := c.describe()
	typical, worst := fmt.Sprintf(format, median(s[c])), fmt.Sprintf(format, slices.Max(s[c]))
	if c.isSpeed() {
		worst = fmt.Sprintf(format, slices.Min(s[c]))
	}
	if worst == typical {
		return typical
	}
	return typical + " (" + worst + ")"
}

type stackResult struct {
	stack
	samples samples
}

// printTable prints a Markdown table with a line for each stack that was measured, and the figures derived from it.
func printTable(w io.Writer, results []stackResult) error {
	results = slices.DeleteFunc(slices.Clone(results), func(r stackResult) bool { return len(r.samples) == 0 })
	if len(results) == 0 {
		return nil
	}
	var columns []column
	for c := range numColumns {
		if slices.ContainsFunc(results, func(r stackResult) bool { return len(r.samples[c]) > 0 }) {
			columns = append(columns, c)
		}
	}
	var b strings.Builder
	writeTable(&b, []string{"Stack", "Policy"}, func(s stack) []string { return []string{s.title, s.policy} }, results, columns)
	byName := make(map[string]samples)
	for _, r := range results {
		byName[r.name] = r.samples
	}
	for _, c := range []column{columnUpload, columnDownload} {
		if ours, theirs := byName["rollcall"], byName["traefik"]; ours[c] != nil && theirs[c] != nil {
			heading, _ := c.describe()
			fmt.Fprintf(&b, "\n%s: rollcall reaches %.2f of Traefik's speed.\n", heading, median(ours[c])/median(theirs[c]))
		}
	}
	_, err := io.WriteString(w, b.String())
	return err
}

// printColumns prints a Markdown table with the given columns. The first cell of each line is the stack's title.
func printColumns(w io.Writer, firstHeading string, results []stackResult, columns ...column) error {
	var b strings.Builder
	writeTable(&b, []string{firstHeading}, func(s stack) []string { return []string{s.title} }, results, columns)
	_, err := io.WriteString(w, b.String())
	return err
}

// writeTable writes a Markdown table with a line for each result. A line begins with the stack's labels, one for each of
// labelHeadings, and continues with the measured columns.
func writeTable(b *strings.Builder, labelHeadings []string, labelsOf func(stack) []string, results []stackResult, columns []column) {
	headings := slices.Clone(labelHeadings)
	for _, c := range columns {
		heading, _ := c.describe()
		headings = append(headings, heading)
	}
	fmt.Fprintf(b, "| %s |\n|%s\n", strings.Join(headings, " | "), strings.Repeat("---|", len(headings)))
	for _, r := range results {
		cells := labelsOf(r.stack)
		for _, c := range columns {
			cells = append(cells, r.samples.cell(c))
		}
		fmt.Fprintf(b, "| %s |\n", strings.Join(cells, " | "))
	}
}
