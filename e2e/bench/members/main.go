// Command members runs many real upstreams on this machine, and prints a Markdown table of how the fleet copes.
// Run it with `make bench BENCH=members`. A run has one EDS server, one Envoy without retries, and four steps:
//
//  1. All upstreams start at once.
//  2. They rest for 15 s.
//  3. For 30 s, three of them are replaced each second, while Envoy gets 100 POST requests per second.
//  4. Half of them are killed at once.
//
// Every step has a time limit, because a gossip storm may never end. It exits with 1 if a step does not finish, a
// request is lost or a running upstream is removed.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"syscall"

	"github.com/rollcall-fleet/rollcall/gossip"
)

const (
	minUpstreams = 10 // With fewer, an upstream would be replaced before it was served.
	maxUpstreams = 1000
)

func main() {
	upstreams := flag.Int("upstreams", 100, "number of upstreams")
	profile := flag.String("profile", "lan", "gossip profile of the EDS server and the upstreams: lan, wan or fast")
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	err := run(ctx, *upstreams, *profile)
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, "members:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context, upstreams int, profileName string) error {
	profile, err := gossip.ParseProfile(profileName)
	switch {
	case err != nil:
		return err
	case flag.NArg() > 0:
		return fmt.Errorf("unexpected argument %q: see -help", flag.Arg(0))
	case upstreams < minUpstreams || upstreams > maxUpstreams:
		return fmt.Errorf("-upstreams is %d: want %d to %d", upstreams, minUpstreams, maxUpstreams)
	}
	dir, err := os.MkdirTemp("", "rollcall-members-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	f, err := newFleet(ctx, dir, upstreams, profile)
	if err != nil {
		return err
	}
	defer f.close()
	if err := f.startServerAndEnvoy(ctx); err != nil {
		return err
	}
	fmt.Printf("| %d upstreams with `%s` | Result |\n|---|---|\n", upstreams, profile)
	err = f.measure(ctx)
	printRow("Upstreams that warned of a storm", "%d", f.countStormWarnings())
	return errors.Join(append(f.faults, err)...)
}

// printRow prints a row as soon as it is known, so that a run that fails still shows its earlier results.
func printRow(name, format string, args ...any) {
	fmt.Printf("| %s | %s |\n", name, fmt.Sprintf(format, args...))
}
