package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"text/tabwriter"
	"time"

	"github.com/rollcall-fleet/rollcall/e2e/harness/binaries"
)

// rounds is the number of trials per build in a comparison.
const rounds = 10

// comparison holds the measurements of one benchmark (a row of the results table) for two builds: the base commit and
// the working tree.
type comparison struct {
	row
	base, current []time.Duration
}

// compareWithCommit measures rows with a build of commit and a build of the working tree. It alternates between the two
// so that both run under nearly the same conditions. Only the binaries of the EDS server and the upstreams differ. If a
// row fails, the results of the other rows are still printed.
func (b bench) compareWithCommit(ctx context.Context, commit string, rows []row) error {
	base, current := b, b
	var err error
	if current.binary, err = binaries.BuildTree(ctx, "."); err != nil {
		return err
	}
	if base.binary, err = binaries.BuildCommit(ctx, commit, b.dir); err != nil {
		return err
	}
	base.runner = current.binary // Both sides start Envoy with the same binary.
	var all []comparison
	var failed []error
	for _, r := range rows {
		c := comparison{row: r}
		if err := c.measure(ctx, base, current); err != nil {
			failed = append(failed, fmt.Errorf("%s: %w", r.name, err))
			continue
		}
		all = append(all, c)
	}
	return errors.Join(append(failed, printComparisons(os.Stdout, all))...)
}

func (c *comparison) measure(ctx context.Context, base, current bench) error {
	oldTrial, stopOld, err := base.setUp(ctx, c.row)
	if err != nil {
		return fmt.Errorf("base: %w", err)
	}
	defer func() { _ = stopOld() }() // A cleanup error does not affect the results.
	newTrial, stopNew, err := current.setUp(ctx, c.row)
	if err != nil {
		return err
	}
	defer func() { _ = stopNew() }()
	for i := range rounds {
		turns := []struct {
			runOnce trial
			took    *[]time.Duration
		}{{oldTrial, &c.base}, {newTrial, &c.current}}
		if i%2 == 1 { // Alternate which build goes first.
			slices.Reverse(turns)
		}
		for _, t := range turns {
			took, err := runTrial(ctx, t.runOnce)
			if err != nil {
				return fmt.Errorf("round %d: %w", i+1, err)
			}
			*t.took = append(*t.took, took)
		}
		fmt.Fprintf(os.Stderr, "%s: round %d, %s → %s\n", c.name,
			i+1, c.unit.format(c.base[i]), c.unit.format(c.current[i]))
	}
	return nil
}

// quartiles holds the 25th, 50th and 75th percentiles of a set of measurements.
type quartiles struct{ low, median, high time.Duration }

func quartilesOf(values []time.Duration) quartiles {
	sorted := slices.Sorted(slices.Values(values))
	return quartiles{percentile(sorted, 25), percentile(sorted, 50), percentile(sorted, 75)}
}

// verdict compares the results of two builds. It reports a difference only if their interquartile ranges do not
// overlap.
func verdict(base, current quartiles) string {
	ratio := func(more, less quartiles) float64 { return float64(more.median) / float64(max(less.median, 1)) }
	switch {
	case current.high < base.low:
		return fmt.Sprintf("%.1f × less", ratio(base, current))
	case current.low > base.high:
		return fmt.Sprintf("%.1f × MORE", ratio(current, base))
	default:
		return "no significant difference"
	}
}

func printComparisons(w io.Writer, all []comparison) error {
	t := tabwriter.NewWriter(w, 0, 0, 2, ' ', tabwriter.AlignRight)
	fmt.Fprintln(t, "rounds\tbase\tmiddle half\tnow\tmiddle half\tnow/base\t  what\t  verdict")
	for _, c := range all {
		base, current := quartilesOf(c.base), quartilesOf(c.current)
		fmt.Fprintf(t, "%d\t%s\t%s–%s\t%s\t%s–%s\t%.2f\t  %s\t  %s\n", len(c.current),
			c.unit.format(base.median), c.unit.format(base.low), c.unit.format(base.high),
			c.unit.format(current.median), c.unit.format(current.low), c.unit.format(current.high),
			float64(current.median)/float64(max(base.median, 1)), c.name, verdict(base, current))
	}
	return t.Flush()
}
