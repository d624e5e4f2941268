// Command bench measures a fleet of real processes behind a real Envoy, and prints a table of the results. It is not a
// test: missing a target does not make it fail, only a scenario that cannot complete does. Run it inside the module on
// an otherwise idle machine, with `make bench` or `go run ./e2e/bench`.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"regexp"
	"slices"
	"syscall"
	"time"

	"github.com/rollcall-fleet/rollcall/e2e/harness/binaries"
	"github.com/rollcall-fleet/rollcall/e2e/scenarios"
	"github.com/rollcall-fleet/rollcall/envoy"
)

// rows lists the benchmarks, each of which is one row of the results table, in order.
var rows = append([]row{
	startRow, dynamicRow, sigtermRow, putRow("grpc", wantP99(20*time.Millisecond)),
	putRow("rest", wantMax(250*time.Millisecond)), routeRow, handshakeRow, largeRow,
}, slices.Concat(largeCPURows(), edgeRows(), overrideRows(), rollingRows(), restartRows(), serialAppRows(), zoneRows(),
	rampRows(), callerRows(), consulRows(), registeredRows(), faultRows(), idleRows(), memoryRows())...)

func main() {
	trials := flag.Int("trials", 100, "trials for each row, 1 or more; the long rows have fewer")
	rowPattern := flag.String("rows", "", "measure only the rows whose name matches this regular expression")
	baseCommit := flag.String("against", "", "build this commit and compare it with the working tree")
	flag.Parse()
	if isChild, err := scenarios.RunIfHelperProcess(); isChild {
		if err != nil {
			fmt.Fprintln(os.Stderr, "helper process:", err)
			os.Exit(1)
		}
		return
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if err := run(ctx, *trials, *rowPattern, *baseCommit); err != nil {
		fmt.Fprintln(os.Stderr, "bench:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context, trials int, rowPattern, baseCommit string) error {
	if trials < 1 {
		return fmt.Errorf("-trials is %d, give 1 or more", trials)
	}
	wanted, err := regexp.Compile(rowPattern)
	if err != nil {
		return fmt.Errorf("-rows: %w", err)
	}
	dir, err := os.MkdirTemp("", "rollcall-bench-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	b := bench{dir: dir, trials: trials}
	if b.envoy, err = envoy.Find(""); err != nil {
		return err
	}
	if baseCommit != "" {
		return b.compareWithCommit(ctx, baseCommit, slices.DeleteFunc(rows, func(r row) bool {
			return !wanted.MatchString(r.name) || (rowPattern == "" && !r.comparedByDefault)
		}))
	}
	if b.binary, err = binaries.Build(ctx, dir); err != nil {
		return err
	}
	var results []result
	var failed []error
	for _, r := range rows {
		if !wanted.MatchString(r.name) {
			continue
		}
		took, err := b.measure(ctx, r)
		if err != nil {
			failed = append(failed, fmt.Errorf("%s: %w", r.name, err))
			continue
		}
		results = append(results, result{r, took})
	}
	return errors.Join(append(failed, printTable(os.Stdout, results))...)
}
