// Command soak applies random faults to a fleet of real processes in network namespaces, under load. The fleet has its
// own CA, three EDS servers, two Envoys, and endpoints that are registered in every way, including Podman containers.
//
// Each round applies one or two faults and ends them again. Every EDS server and every Envoy must then match a model of
// what should be served, and `rollcall status` must say that all is well. One EDS server is never restarted, and its
// memory, goroutines and file descriptors must stay flat.
//
// The seed determines the faults, their targets and their durations, but not how the processes are scheduled, so a
// failure that depends on a race may need several runs to appear again. Run it as root with `make soak`.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/rollcall-fleet/rollcall/e2e/soak/app"
)

// appCommand is the first argument with which this binary runs as the application behind an endpoint.
const appCommand = "app"

type options struct {
	seed     uint64
	duration time.Duration
	kinds    []kind
	keepLogs bool
	profile  bool
}

func main() {
	var err error
	if len(os.Args) == 3 && os.Args[1] == appCommand {
		err = app.Main(os.Args[2])
	} else {
		err = parseAndRun()
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "soak:", err)
		os.Exit(1)
	}
}

func parseAndRun() error {
	var o options
	flag.Uint64Var(&o.seed, "seed", 0, "seed of the schedule of faults (default: a random one)")
	flag.DurationVar(&o.duration, "duration", 30*time.Minute, "how long to keep starting new rounds")
	flag.BoolVar(&o.keepLogs, "keep", false, "keep the logs even if the run passes")
	flag.BoolVar(&o.profile, "profile", false, "keep detailed heap profiles instead of checking for leaks")
	pattern := flag.String("faults", "", "apply only the kinds of fault whose name matches this regular expression")
	flag.Parse()
	if flag.NArg() > 0 || o.duration <= 0 {
		return errors.New("give a positive -duration and no arguments: see -help")
	}
	var err error
	if o.kinds, err = kindsMatching(*pattern); err != nil {
		return err
	}
	if o.seed == 0 {
		o.seed = 1 + rand.Uint64N(1_000_000)
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	return run(ctx, o)
}

func run(ctx context.Context, o options) error {
	dir, err := os.MkdirTemp("", "rollcall-soak-")
	if err != nil {
		return err
	}
	fmt.Printf("seed %d, duration %s, logs in %s\n", o.seed, o.duration, dir)
	if err := soak(ctx, o, dir); err != nil {
		return fmt.Errorf("%w\nFAILED with seed %d; the logs are in %s", err, o.seed, dir)
	}
	fmt.Printf("PASSED with seed %d\n", o.seed)
	if o.keepLogs || o.profile {
		return nil
	}
	return os.RemoveAll(dir)
}
