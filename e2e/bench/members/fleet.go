package main

import (
	"context"
	"slices"
	"strings"
	"syscall"

	"github.com/rollcall-fleet/rollcall/e2e/harness/binaries"
	"github.com/rollcall-fleet/rollcall/e2e/harness/testfleet"
	"github.com/rollcall-fleet/rollcall/envoy"
	"github.com/rollcall-fleet/rollcall/gossip"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
	"github.com/rollcall-fleet/rollcall/internal/testutil/freeport"
)

// fleet has one EDS server, one Envoy without retries, and the upstreams. Only one goroutine uses it.
type fleet struct {
	*testfleet.Fleet
	profile gossip.Profile
	size    int         // The number of upstreams.
	running []*upstream // The upstreams that should be served, oldest first.
	faults  []error     // What went wrong without ending the run.
}

type upstream struct {
	*localfleet.Process
	port       int
	wasServed  bool
	wasRemoved bool // It was out of service after it had been served, although it was running.
}

func newFleet(ctx context.Context, dir string, size int, profile gossip.Profile) (*fleet, error) {
	o := localfleet.Options{Dir: dir, Pool: testfleet.UniquePoolName()}
	var err error
	if o.Envoy, err = envoy.Find(""); err != nil {
		return nil, err
	}
	if o.Binary, err = binaries.Build(ctx, dir); err != nil {
		return nil, err
	}
	if o.Addresses, err = freeport.Addresses(); err != nil {
		return nil, err
	}
	return &fleet{Fleet: testfleet.NewFleet(o), profile: profile, size: size}, nil
}

func (f *fleet) startServerAndEnvoy(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, stepTimeout)
	defer cancel()
	if _, err := f.EDS(ctx, "--profile", string(f.profile)); err != nil {
		return err
	}
	_, err := f.Envoy(ctx, "grpc", "--no-retries")
	return err
}

// addUpstream starts an upstream, and does not wait for it.
func (f *fleet) addUpstream() error {
	port, err := freeport.Get()
	if err != nil {
		return err
	}
	p, err := f.StartUpstream(port, "--profile", string(f.profile), "--gossip", "127.0.0.1:0")
	if err != nil {
		return err
	}
	f.running = append(f.running, &upstream{Process: p, port: port})
	return nil
}

// census compares what the EDS server serves with the running upstreams.
type census struct {
	served  int // Running upstreams that are served.
	stale   int // Endpoints that are served although their upstream was stopped or killed.
	removed int // Running upstreams that this census is the first to find removed.
}

func (f *fleet) takeCensus(ctx context.Context) (c census, err error) {
	service, err := f.API.Service(ctx, f.Service)
	if err != nil {
		return c, err
	}
	isServed := make(map[int]bool)
	for _, host := range service.Hosts {
		if host.Served {
			isServed[host.Port] = true
		}
	}
	for _, u := range f.running {
		switch {
		case isServed[u.port]:
			u.wasServed = true
			c.served++
		case u.wasServed && !u.wasRemoved:
			u.wasRemoved = true
			c.removed++
		}
	}
	c.stale = len(isServed) - c.served
	return c, nil
}

func (f *fleet) countStormWarnings() int {
	return len(slices.DeleteFunc(f.Processes(), func(p *localfleet.Process) bool {
		return !strings.HasPrefix(p.Name, "upstream") || !strings.Contains(p.Log(), "other members keep suspecting this one")
	}))
}

// close signals every process before it waits for any, because in a storm the others leave it no CPU time to exit.
func (f *fleet) close() {
	for _, p := range f.Processes() {
		_ = p.Signal(syscall.SIGKILL) // It may have exited already.
	}
	f.Kill()
}
