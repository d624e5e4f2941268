// Command peers compares rollcall with other ways to keep a proxy's list of endpoints current: Consul with Traefik,
// Caddy and HAProxy. Each stack in turn gets the same applications, the same load and the same faults, in network
// namespaces of its own. The results are Markdown tables, which docs/performance.md shows.
//
// Five endpoints run on three machines. For the hang of one of two, two machines have one endpoint each. A fourth machine
// runs the proxy, the control plane and the load. Every trial starts a new deployment, and its fault comes at a random
// moment:
//   - Start to first request: an application is started 2 s after it crashed.
//   - kill -9: one application is killed, and started again.
//   - Rolling restart: each application in turn gets SIGTERM, exits without finishing its requests, and is started again.
//   - Hang: one application is paused with SIGSTOP, and the load continues for 4 s.
//   - Slow endpoint: one application takes 300 ms instead of 5 ms.
//   - A machine fails: a machine with two endpoints is disconnected, and the load continues for 4 s.
//   - Ten reloads: the proxy gets a changed configuration ten times, while every other request opens a new connection.
//     That replaces the process of rollcall's Envoy and of HAProxy, but only the configuration of Caddy and Traefik.
//
// The peers check a path every second with a timeout of 1 s, try a request up to three more times (Traefik: two), and have
// a connect timeout of 500 ms. Caddy and HAProxy have a fixed list of endpoints, so nothing drains them. One Consul agent
// checks all endpoints, and each is deregistered before it is stopped. All stacks have net.ipv4.tcp_migrate_req=1, which
// rollcall's unit sets. stacks.go and reload.go have the configurations.
//
// It is not a test: only a scenario that cannot complete makes it fail. Run it as root on an otherwise idle machine,
// with `make bench BENCH=peers`. With -setups, it compares ways to set up rollcall instead (setups.go).
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/signal"
	"regexp"
	"slices"
	"sync"
	"syscall"
	"time"

	"github.com/rollcall-fleet/rollcall/internal/util/backoff"
)

// trialTimeout limits one trial, including the start of its deployment.
const trialTimeout = 5 * time.Minute

// comparison is what one run measures and prints.
type comparison struct {
	rows   []row
	stacks []stack
	print  func(io.Writer, []stackResult) error
}

func main() {
	trials := flag.Int("trials", 3, "trials for each row that depends on the moment of a fault, 1 or more; "+
		"the hangs get two more, and the throughput gets three times as many rounds")
	rowPattern := flag.String("rows", "", "measure only the rows whose name matches this regular expression: "+
		"hang-of-five, hang-of-two, crash, rolling, only-copy, slow, machine, reload, upload, download, throughput, https-1, https-200")
	stackPattern := flag.String("stacks", "", "measure only the stacks whose name matches this regular expression: "+
		"rollcall, envoy, rollcall-full-scan, traefik, traefik-p2c, caddy, caddy-least, haproxy, "+
		"haproxy-least")
	comparesSetups := flag.Bool("setups", false, "compare setups of rollcall instead, with the rows hang-of-five, "+
		"hang-of-two, crash, slow and failing, and the stacks dynamic, two-servers, own-routes, static, weights and tcp")
	flag.Parse()
	c := comparison{allRows(), allStacks(), printTable}
	if *comparesSetups {
		c = comparison{setupRows(), allSetups(), printSetups}
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	err := run(ctx, c, *trials, *rowPattern, *stackPattern)
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, "peers:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context, c comparison, trials int, rowPattern, stackPattern string) error {
	if trials < 1 {
		return fmt.Errorf("-trials is %d: want 1 or more", trials)
	}
	rows, rowErr := filterByName(c.rows, rowPattern, func(r row) string { return r.name })
	stacks, stackErr := filterByName(c.stacks, stackPattern, func(s stack) string { return s.name })
	if err := errors.Join(rowErr, stackErr); err != nil {
		return err
	}
	dir, err := os.MkdirTemp("", "rollcall-peers-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	tools, err := findTools(ctx, dir, stacks)
	if err != nil {
		return err
	}
	var all []stackResult
	for _, s := range stacks {
		all = append(all, stackResult{stack: s, samples: make(samples)})
	}
	var failed []error
	for _, r := range rows {
		began := time.Now()
		if r.workloads != nil {
			failed = append(failed, compareThroughput(ctx, os.Stdout, tools, r, 3*trials, stacks))
		} else {
			failed = append(failed, measure(ctx, tools, r, r.trialCount(trials), all))
		}
		fmt.Fprintf(os.Stderr, "%s took %s\n", r.name, time.Since(began).Round(time.Second))
	}
	return errors.Join(append(failed, ctx.Err(), c.print(os.Stdout, all))...)
}

// filterByName returns the items whose name matches a regular expression. It is an error if there are none.
func filterByName[T any](items []T, pattern string, nameOf func(T) string) ([]T, error) {
	wanted, err := regexp.Compile(pattern)
	if err != nil {
		return nil, err
	}
	items = slices.DeleteFunc(items, func(item T) bool { return !wanted.MatchString(nameOf(item)) })
	if len(items) == 0 {
		return nil, fmt.Errorf("nothing matches %q: see -help for the names", pattern)
	}
	return items, nil
}

// measure runs the trials of one row. The stacks take turns, so that a change in the machine's speed affects all of them
// alike. Each trial gets a new deployment, so that a stack's memory of an earlier fault cannot affect the result. A stack
// gets no further trials after one that fails.
func measure(ctx context.Context, tools tools, r row, trials int, stacks []stackResult) error {
	failures := make([]error, len(stacks))
	for range trials {
		var running sync.WaitGroup
		for i, s := range stacks {
			if ctx.Err() != nil || failures[i] != nil || !s.isMeasuredIn(r) {
				continue
			}
			running.Go(func() {
				if err := runTrial(ctx, tools, s.stack, r, s.samples); err != nil {
					failures[i] = fmt.Errorf("%s, %s: %w", s.name, r.name, err)
				}
			})
			if r.overlapsAfter == 0 {
				running.Wait()
			} else {
				_ = backoff.Sleep(ctx, r.overlapsAfter) // The next iteration checks ctx.
			}
		}
		running.Wait()
	}
	return errors.Join(failures...)
}

func runTrial(ctx context.Context, tools tools, s stack, r row, results samples) (err error) {
	ctx, cancel := context.WithTimeout(ctx, trialTimeout)
	defer cancel()
	d, err := newDeployment(ctx, tools, s)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, d.close()) }()
	if err := d.startAll(ctx, r); err != nil {
		return err
	}
	return r.trial(ctx, d, results)
}
