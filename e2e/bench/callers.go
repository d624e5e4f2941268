package main

import (
	"context"
	"fmt"
	"io"
	"time"

	"github.com/rollcall-fleet/rollcall/e2e/callers"
	"github.com/rollcall-fleet/rollcall/e2e/harness/testfleet"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
	"github.com/rollcall-fleet/rollcall/internal/testutil/freeport"
)

// callerRows returns the benchmarks (rows of the results table) for proxyless gRPC clients, which are called callers
// here. Each caller makes back-to-back calls, one at a time, to three servers under `rollcall run`.
func callerRows() []row {
	var rows []row
	for _, language := range []string{callers.Go, callers.Python, callers.Node, callers.Java} {
		rows = append(rows,
			row{
				name:      "gRPC client in " + language + ": kill -9 of a server → last failed call",
				maxTrials: 10,
				setup:     callerSetup(language, killBackend),
			},
			row{
				name:      "gRPC client in " + language + ": SIGTERM to a server → failed calls",
				want:      wantZero,
				unit:      count,
				maxTrials: 10,
				setup:     callerSetup(language, drainBackend),
			})
	}
	return rows
}

// killBackend kills b and returns the time from the kill to the last failed call.
func killBackend(_ context.Context, b callers.Backend, l *callers.Load) (last time.Duration, err error) {
	since := time.Now()
	b.Kill()
	time.Sleep(time.Second)
	calls, err := l.Stop()
	for _, c := range calls {
		if c.Failed() {
			last = max(last, c.Sent.Sub(since))
		}
	}
	return last, err
}

// drainBackend stops b gracefully and returns the number of failed calls.
func drainBackend(ctx context.Context, b callers.Backend, l *callers.Load) (time.Duration, error) {
	if err := b.Stop(ctx); err != nil {
		return 0, err
	}
	time.Sleep(loadTail)
	calls, err := l.Stop()
	failed := 0
	for _, c := range calls {
		if c.Failed() {
			failed++
		}
	}
	return encodeCount(failed), err
}

// callerSetup starts the servers that keep running (the bystanders). Each trial then starts a caller and one more
// server, and calls stopBackend to stop that server and measure the effect.
func callerSetup(
	language string,
	stopUpstream func(context.Context, callers.Backend, *callers.Load) (time.Duration, error),
) setup {
	return func(ctx context.Context, f *testfleet.Fleet) (trial, error) {
		if _, err := f.EDS(ctx); err != nil {
			return nil, err
		}
		programs, err := callers.Build(ctx, f.Dir, language)
		if err != nil {
			return nil, err
		}
		for range bystanders {
			if _, err := startBackend(f, programs); err != nil {
				return nil, err
			}
		}
		return func(ctx context.Context) (time.Duration, error) {
			b, err := startBackend(f, programs)
			if err != nil {
				return 0, err
			}
			defer b.Kill()
			c, err := callers.Start(ctx, callers.Options{
				Command:  programs.Callers[language],
				Target:   "xds:///" + f.Service,
				Rollcall: f.Binary,
				Flags:    []string{"--eds", f.Addresses.XDS},
				Dir:      f.Dir,
				Log:      io.Discard,
			})
			if err != nil {
				return 0, err
			}
			defer c.Stop()
			if err := localfleet.Eventually(ctx, func(context.Context) error {
				return checkReaches(c, b.Addr)
			}); err != nil {
				return 0, err
			}
			return stopUpstream(ctx, b, c.StartLoad())
		}, nil
	}
}

func startBackend(f *testfleet.Fleet, programs *callers.Programs) (b callers.Backend, err error) {
	port, err := freeport.Get()
	if err != nil {
		return b, err
	}
	return programs.StartBackend(f, f.Service, port)
}

func checkReaches(c *callers.Caller, addr string) error {
	seen, err := c.Calls(10)
	if err == nil && seen[addr] == 0 {
		err = fmt.Errorf("%s answers no call: %v", addr, seen)
	}
	return err
}
