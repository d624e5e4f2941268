package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync/atomic"

	"golang.org/x/sync/errgroup"
)

// profileSeconds is the length of one CPU profile. A phase has as many as it needs, because its length is not known in
// advance. "go tool pprof" merges them.
const profileSeconds = 10

// profile runs a phase of the benchmark. If o.profileDir is set, it saves each server's CPU profiles during the phase as
// PHASE-SERVER-N.cpu, and its heap profile at the end as PHASE-SERVER.heap.
func (o options) profile(ctx context.Context, phase string, run func() error) error {
	if o.profileDir == "" {
		return run()
	}
	if err := os.MkdirAll(o.profileDir, 0o750); err != nil {
		return err
	}
	var isDone atomic.Bool
	var profilers errgroup.Group
	for server := range o.servers {
		name := fmt.Sprintf("%s-%d", phase, server+1)
		profilers.Go(func() error {
			for n := 0; !isDone.Load(); n++ {
				path := fmt.Sprint("profile?seconds=", profileSeconds)
				if err := o.saveProfile(ctx, server, path, fmt.Sprintf("%s-%02d.cpu", name, n)); err != nil {
					return err
				}
			}
			return o.saveProfile(ctx, server, "heap", name+".heap")
		})
	}
	err := run()
	isDone.Store(true)
	return errors.Join(err, profilers.Wait())
}

func (o options) saveProfile(ctx context.Context, server int, path, file string) error {
	profile, err := get(ctx, "http://"+serverAddr(server, debugPort)+"/debug/pprof/"+path)
	if err != nil {
		return err
	}
	return os.WriteFile(filepath.Join(o.profileDir, file), profile, 0o600)
}
