package main

import (
	"fmt"
	"io"
	"slices"
	"text/tabwriter"
	"time"
)

// tally sums up rounds.
type tally struct {
	rounds, faults, sent, lost int
	slowest                    time.Duration // The longest recovery.
}

// tallyRounds sums up the rounds that have the given number of faults, one of which is of the given kind.
func tallyRounds(results []result, k kind, faults int) tally {
	var t tally
	for _, r := range results {
		if len(r.faults) == faults && slices.ContainsFunc(r.faults, func(f fault) bool { return f.kind == k }) {
			t.add(r)
		}
	}
	return t
}

func (t *tally) add(r result) {
	t.rounds++
	t.faults += len(r.faults)
	t.sent += r.requests.sent
	t.lost += r.requests.lost
	t.slowest = max(t.slowest, r.recovery)
}

// printLosses prints the lost requests for each kind of fault. A request that is lost in a round with two faults cannot
// be attributed to one of them, so those rounds have their own columns, and count for both kinds.
func printLosses(w io.Writer, results []result) {
	table := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	fmt.Fprintln(table, "\nFAULT\tROUNDS ALONE\tLOST\tROUNDS WITH ANOTHER\tLOST\tSLOWEST RECOVERY")
	for _, k := range allKinds {
		if alone, paired := tallyRounds(results, k, 1), tallyRounds(results, k, 2); alone.rounds+paired.rounds > 0 {
			fmt.Fprintf(table, "%s\t%d\t%d\t%d\t%d\t%s\n", k, alone.rounds, alone.lost, paired.rounds, paired.lost,
				max(alone.slowest, paired.slowest).Round(time.Second))
		}
	}
	_ = table.Flush() // There is nowhere to report that the output has failed.
	var total tally
	for _, r := range results {
		total.add(r)
	}
	fmt.Fprintf(w, "\n%d rounds with %d faults passed, and %d of %d requests were lost.\n",
		total.rounds, total.faults, total.lost, total.sent)
	fmt.Fprintln(w, "Callers do not fail over, so they lose every request to an Envoy that is killed or paused.")
}

// printUsage prints the survivor's resources at each checkpoint, and the highest value after any round.
func printUsage(w io.Writer, checkpoints []usage, results []result) {
	if len(checkpoints) == 0 {
		return
	}
	table := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	fmt.Fprintf(table, "\nRESOURCE OF %s\tAT EACH CHECKPOINT\tLIMIT\tHIGHEST AFTER A ROUND\n", survivor)
	for i, r := range resources {
		var values []float64
		for _, c := range checkpoints {
			values = append(values, c[i])
		}
		highest := 0.0
		for _, round := range results {
			highest = max(highest, round.usage[i])
		}
		fmt.Fprintf(table, "%s\t%.3g\t%.3g\t%.3g\n", r.name, values, r.limit(values[0]), highest)
	}
	_ = table.Flush()
}
