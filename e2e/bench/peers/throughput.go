package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/rollcall-fleet/rollcall/e2e/scenarios"
)

// turnTime is how long a stack gets the load in each round. It is short, because the speed of a virtual machine changes
// from minute to minute by more than the stacks differ.
const turnTime = 1500 * time.Millisecond

// turn is the result of one stack in one round.
type turn struct {
	rate          float64 // Requests per second.
	cpuPerRequest time.Duration
	percentile99  time.Duration
}

// compareThroughput starts all of a row's stacks, and prints a table for each of its workloads. The stacks keep running
// between their turns, so that a round takes only seconds.
func compareThroughput(ctx context.Context, out io.Writer, tools tools, r row, rounds int, stacks []stack) (err error) {
	stacks = slices.DeleteFunc(slices.Clone(stacks), func(s stack) bool { return !s.isMeasuredIn(r) })
	if len(stacks) == 0 {
		return nil
	}
	var deployments []*deployment
	defer func() {
		for _, d := range deployments {
			err = errors.Join(err, d.close())
		}
	}()
	starting, cancel := context.WithTimeout(ctx, time.Duration(len(stacks))*trialTimeout)
	defer cancel()
	for _, s := range stacks {
		d, err := newDeployment(starting, tools, s)
		if err != nil {
			return err
		}
		deployments = append(deployments, d)
		if err := d.startAll(starting, r); err != nil {
			return fmt.Errorf("%s, %s: %w", s.name, r.name, err)
		}
	}
	for _, w := range r.workloads {
		turns, err := runRounds(len(stacks), rounds, func(i int) (turn, error) { return takeTurn(ctx, deployments[i], w) })
		if err != nil {
			return fmt.Errorf("%s: %w", r.name, err)
		}
		if _, err := fmt.Fprintf(out, "%s, %s:\n\n%s\n", r.name, w.title, throughputTable(stacks, turns)); err != nil {
			return err
		}
	}
	return nil
}

// runRounds returns the turns by stack and round. An extra round at the start warms the proxies up, and is discarded.
// Each round begins with another stack, so that a steady change in the machine's speed favours none of them.
func runRounds(stacks, rounds int, take func(stack int) (turn, error)) ([][]turn, error) {
	turns := make([][]turn, stacks)
	for round := range 1 + rounds {
		for position := range stacks {
			i := (round + position) % stacks
			result, err := take(i)
			if err != nil {
				return nil, err
			}
			if round > 0 {
				turns[i] = append(turns[i], result)
			}
		}
	}
	return turns, nil
}

func takeTurn(ctx context.Context, d *deployment, w workload) (turn, error) {
	ctx, cancel := context.WithTimeout(ctx, trialTimeout)
	defer cancel()
	before, beforeErr := d.proxyCPUTime()
	latencies, loadErr := runH2load(ctx, d, w)
	after, afterErr := d.proxyCPUTime()
	if err := errors.Join(beforeErr, loadErr, afterErr); err != nil {
		return turn{}, fmt.Errorf("%s: %w", d.stack.name, err)
	}
	requests := len(latencies)
	return turn{
		rate:          float64(requests) / turnTime.Seconds(),
		cpuPerRequest: (after - before) / time.Duration(requests),
		percentile99:  latencies[requests*99/100],
	}, nil
}

// proxyCPUTime returns the CPU time used by the proxy and by any wrapper, such as `rollcall envoy run`.
func (d *deployment) proxyCPUTime() (time.Duration, error) {
	children, err := scenarios.ChildPIDs(d.proxy)
	if err != nil {
		return 0, err
	}
	var total time.Duration
	for _, pid := range append(children, d.proxy.PID()) {
		used, err := scenarios.CPUTimeOfPID(pid)
		if err != nil {
			return 0, err
		}
		total += used
	}
	return total, nil
}

// throughputTable formats the medians of the rounds in Markdown. The ratio divides a stack's rate by the first stack's
// rate in the same round, which cancels slow changes in the machine's speed.
func throughputTable(stacks []stack, turns [][]turn) string {
	var b strings.Builder
	fmt.Fprintf(&b, "| Stack | Policy | Requests/s | Ratio to %s (range) | CPU time per request | 99th percentile |\n", stacks[0].title)
	b.WriteString("|---|---|---|---|---|---|\n")
	for i, s := range stacks {
		var rates, ratios, cpuSeconds, latencySeconds []float64
		for round, t := range turns[i] {
			rates = append(rates, t.rate)
			ratios = append(ratios, t.rate/turns[0][round].rate)
			cpuSeconds = append(cpuSeconds, t.cpuPerRequest.Seconds())
			latencySeconds = append(latencySeconds, t.percentile99.Seconds())
		}
		ratio := "1"
		if i > 0 {
			ratio = fmt.Sprintf("%.2f (%.2f to %.2f)", median(ratios), slices.Min(ratios), slices.Max(ratios))
		}
		fmt.Fprintf(&b, "| %s | %s | %.0f | %s | %.0f µs | %.1f ms |\n",
			s.title, s.policy, median(rates), ratio, 1e6*median(cpuSeconds), 1e3*median(latencySeconds))
	}
	return b.String()
}
