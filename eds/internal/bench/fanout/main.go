// Command fanout measures the cost of pushing a change to many xDS clients. The server runs in a child process, while
// the simulated clients run in this process. Each scenario is called a row. Some rows use real Envoys.
//
// It is not a test, and fails only if a client never receives a change. Run it with `make bench BENCH=fanout` on an otherwise
// idle machine.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/signal"
	"path/filepath"
	"regexp"
	"runtime/pprof"
	"syscall"

	"github.com/rollcall-fleet/rollcall/internal/sys/gctune"
)

func main() {
	serve := flag.String("serve", "", "run this kind of server, controlled over stdin (used internally): "+
		"rollcall, tenth, alike, near or writer")
	profile := flag.String("profile", "", "directory in which to write a CPU profile of each server process")
	short := flag.Bool("short", false, "use fewer clients and trials, to finish in a minute; results are not meaningful")
	only := flag.String("rows", "", "measure only the rows whose name matches this regular expression")
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	err := func() error {
		if *serve != "" {
			gctune.ForServer()
			stop, err := startProfile(*profile, *serve)
			if err != nil {
				return err
			}
			defer stop()
			return serveCommands(ctx, *serve, os.Stdin, os.Stdout)
		}
		return run(ctx, os.Stdout, bench{short: *short, profile: *profile}, *only)
	}()
	if err != nil {
		fmt.Fprintln(os.Stderr, "fanout:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context, w io.Writer, b bench, rowPattern string) error {
	wanted, err := regexp.Compile(rowPattern)
	if err != nil {
		return fmt.Errorf("-rows: %w", err)
	}
	if b.self, err = os.Executable(); err != nil {
		return err
	}
	var failed []error
	fmt.Fprintln(w, header)
	for _, r := range rows {
		if !wanted.MatchString(r.name) {
			continue
		}
		if err := r.run(ctx, &b, w); err != nil {
			failed = append(failed, fmt.Errorf("%s: %w", r.name, err))
		}
	}
	return errors.Join(failed...)
}

// startProfile writes a CPU profile of this process to dir until stop is called. It does nothing if dir is empty.
func startProfile(dir, kind string) (stop func(), err error) {
	if dir == "" {
		return func() {}, nil
	}
	f, err := os.Create(filepath.Join(dir, fmt.Sprintf("%s-%d.prof", kind, os.Getpid())))
	if err != nil {
		return nil, err
	}
	return func() {
		pprof.StopCPUProfile()
		_ = f.Close()
	}, pprof.StartCPUProfile(f)
}
