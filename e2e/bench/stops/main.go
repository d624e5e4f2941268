// Command stops stops applications in an orderly way, thousands of times, and prints a Markdown table of the lost
// requests and the times, which docs/performance.md shows.
//
// Each application is stopped up to 250 ms after its first response, and exits without finishing its requests, unless it
// uses the Go library. A request is lost unless its caller gets status 200. The load skips a request while too many are
// in flight.
//
// It is not a test: a lost request does not make it fail, only a turn that cannot complete does. Run it with
// `make bench BENCH=stops`. If it is interrupted, it prints the table of what it has measured.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"regexp"
	"slices"
	"syscall"
	"time"

	"github.com/rollcall-fleet/rollcall/e2e/harness/binaries"
	"github.com/rollcall-fleet/rollcall/e2e/scenarios/stops"
	"github.com/rollcall-fleet/rollcall/envoy"
	"github.com/rollcall-fleet/rollcall/internal/testutil/freeport"
)

const (
	maxTurn      = 2000 // Each stop of a turn needs one of the ports that all tests share.
	maxBusyLoops = 256
)

// config holds the flags.
type config struct {
	stops.Options
	setups, baseCommit, engine string
	stops, turn                int
}

// row is one setup with one build.
type row struct {
	stops.Options
	stops.Result
	setup, build string
}

func main() {
	var c config
	flag.StringVar(&c.setups, "setups", "", "measure only the setups whose name matches this regular expression: "+
		"upstream, run, register, http or container, followed by the number of EDS servers, as in run-1 or http-2")
	flag.StringVar(&c.baseCommit, "against", "", "build this commit, and let it take turns with the working tree")
	flag.StringVar(&c.engine, "engine", "", "add the setups with containers, which run on this Docker engine, "+
		"such as unix:///var/run/docker.sock")
	flag.IntVar(&c.stops, "stops", 100, "stops for each setup and build")
	flag.IntVar(&c.turn, "turn", 250, "stops in one fleet, after which the next setup or build has its turn")
	flag.IntVar(&c.Parallel, "parallel", 4, "most applications that start and stop at the same time")
	flag.IntVar(&c.Pace, "pace", 5, "most stops per second, which limits the CPU time")
	flag.IntVar(&c.Rate, "rate", 200, "requests per second")
	flag.IntVar(&c.BusyLoops, "busy", 0, fmt.Sprintf("run this many busy loops, and give Envoy's workers the niceness %d",
		stops.WorkerNiceness))
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	err := run(ctx, c)
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, "stops:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context, c config) error {
	wanted, err := regexp.Compile(c.setups)
	switch {
	case err != nil:
		return fmt.Errorf("-setups: %w", err)
	case min(c.stops, c.turn, c.Parallel, c.Pace, c.Rate) < 1:
		return errors.New("-stops, -turn, -parallel, -pace and -rate must be 1 or more")
	case c.turn > maxTurn:
		return fmt.Errorf("-turn is %d: want at most %d", c.turn, maxTurn)
	case c.BusyLoops < 0 || c.BusyLoops > maxBusyLoops:
		return fmt.Errorf("-busy is %d: want 0 to %d", c.BusyLoops, maxBusyLoops)
	}
	if c.Dir, err = os.MkdirTemp("", "rollcall-stops-"); err != nil {
		return err
	}
	defer os.RemoveAll(c.Dir)
	builds, err := c.prepare(ctx)
	if err != nil {
		return err
	}
	setups := c.selectSetups(wanted, builds)
	if len(setups) == 0 {
		return fmt.Errorf("-setups %q matches no setup: see -help for their names", c.setups)
	}
	began, cpuBefore := time.Now(), cpuTime()
	err = c.takeTurns(ctx, setups)
	took := time.Since(began)
	fmt.Fprintf(os.Stderr, "the run took %s and %.2f cores\n", took.Round(time.Second), float64(cpuTime()-cpuBefore)/float64(took))
	return errors.Join(err, printTable(os.Stdout, slices.Concat(setups...)))
}

// cpuTime returns the CPU time of this process and of its descendants that have exited.
func cpuTime() (total time.Duration) {
	for _, who := range []int{syscall.RUSAGE_SELF, syscall.RUSAGE_CHILDREN} {
		var usage syscall.Rusage
		_ = syscall.Getrusage(who, &usage) // It fails only for invalid arguments.
		total += time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
	}
	return total
}

// build is a version of rollcall.
type build struct{ name, path string }

// prepare finds or builds the programs, and reserves the ports of a turn.
func (c *config) prepare(ctx context.Context) (builds []build, err error) {
	if c.Envoy, err = envoy.Find(""); err != nil {
		return nil, err
	}
	c.App = filepath.Join(c.Dir, "app")
	if err := binaries.RunCommand(ctx, "go", "build", "-o", c.App, "./e2e/bench/peers/app"); err != nil {
		return nil, err
	}
	current, err := binaries.Build(ctx, c.Dir)
	if err != nil {
		return nil, err
	}
	if filepath.Dir(current) != c.Dir { // Without a copy, a later make build would change the binaries in mid-run.
		if err := binaries.RunCommand(ctx, "cp", current, current+"-eds", c.Dir); err != nil {
			return nil, err
		}
	}
	if c.baseCommit != "" {
		base, err := binaries.BuildCommit(ctx, c.baseCommit, c.Dir)
		if err != nil {
			return nil, err
		}
		builds = append(builds, build{c.baseCommit, base})
	}
	for range min(c.stops, c.turn) {
		port, err := freeport.Get()
		if err != nil {
			return nil, err
		}
		c.Ports = append(c.Ports, port)
	}
	return append(builds, build{"current", filepath.Join(c.Dir, "rollcall")}), nil
}

// selectSetups returns the rows of each wanted setup, one for each build.
func (c *config) selectSetups(wanted *regexp.Regexp, builds []build) (setups [][]*row) {
	ways := stops.Ways()
	if c.engine != "" {
		ways = append(ways, stops.ContainerWay(c.engine))
	}
	for _, way := range ways {
		for _, servers := range []int{1, 2} {
			name := fmt.Sprintf("%s-%d", way.Name, servers)
			if !wanted.MatchString(name) {
				continue
			}
			var rows []*row
			for _, b := range builds {
				o := c.Options
				o.Way, o.Servers, o.Rollcall = way, servers, b.path
				rows = append(rows, &row{Options: o, setup: name, build: b.name})
			}
			setups = append(setups, rows)
		}
	}
	return setups
}

// takeTurns gives each row a turn in every round, so that a change in the machine's speed affects all of them. It goes on
// after a turn has failed.
func (c *config) takeTurns(ctx context.Context, setups [][]*row) error {
	var failed []error
	for round := 0; round*c.turn < c.stops; round++ {
		for _, rows := range setups {
			for i := range rows {
				r := rows[(i+round)%len(rows)] // The builds alternate in going first.
				if err := r.takeTurn(ctx, min(c.turn, c.stops-round*c.turn)); err != nil {
					failed = append(failed, err)
				}
				if ctx.Err() != nil {
					return errors.Join(failed...)
				}
			}
		}
		fmt.Fprintf(os.Stderr, "%d of %d stops are done for each setup\n", min((round+1)*c.turn, c.stops), c.stops)
	}
	return errors.Join(failed...)
}

func (r *row) takeTurn(ctx context.Context, count int) error {
	o := r.Options
	o.Ports = o.Ports[:count]
	result, err := stops.Run(ctx, o)
	r.Add(result)
	fmt.Fprintf(os.Stderr, "%s, %s: %s; %s\n", r.setup, r.build, &result, formatTimes(result.Took, ", "))
	for _, example := range result.Examples {
		fmt.Fprintln(os.Stderr, "   ", example)
	}
	if err != nil {
		return fmt.Errorf("%s, %s: %w", r.setup, r.build, err)
	}
	return nil
}
