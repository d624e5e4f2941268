package main

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/e2e/harness/testfleet"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
	"github.com/rollcall-fleet/rollcall/internal/util/backoff"
)

// failingLoadTime covers both the time before a penalty and some time with it.
const failingLoadTime = 8 * time.Second

// settleTime lets the successful requests of the deployment's start leave the window on which a penalty is based.
const settleTime = 12 * time.Second

// allSetups returns the ways to set up rollcall. Each differs from the first in one respect.
func allSetups() []stack {
	line := func(name, title string, s setup) stack {
		s.health = cmp.Or(s.health, "/")
		return stack{name: name, title: title, programs: []string{"rollcall", "envoy"}, driver: s}
	}
	return []stack{
		line("dynamic", "A dynamic Envoy", setup{}),
		line("two-servers", "A dynamic Envoy, two EDS servers", setup{hasTwoServers: true}),
		line("own-routes", "Your own routes, rollcall's clusters", setup{bootstrap: "envoy/own-routes.yaml"}),
		line("static", "A static Envoy", setup{isStatic: true}),
		line("weights", "Unequal weights", setup{hasUnequalWeights: true}),
		line("tcp", "The health check `tcp`", setup{health: "tcp"}),
	}
}

func setupRows() []row {
	return slices.Concat(hangRows(), []row{
		{name: "crash", trial: crashAndRestart},
		{name: "slow", slowEndpoint: true, trial: measureSlowShare},
		{name: "failing", failingEndpoint: true, overlapsAfter: failingLoadTime, trial: measureFailingShare},
	})
}

// setup is a variation of the stack rollcall.
type setup struct {
	rollcall
	hasTwoServers     bool
	bootstrap         string // If set, Envoy runs with this sample file and without `rollcall envoy run`.
	isStatic          bool   // Envoy runs with --service instead of --dynamic.
	hasUnequalWeights bool   // The last endpoint, which gets no fault, has twice the weight of the others.
}

func (s setup) start(ctx context.Context, d *deployment) (err error) {
	if err := s.startServer(ctx, d); err != nil {
		return err
	}
	if s.bootstrap != "" {
		return startSampleEnvoy(d, s.bootstrap)
	}
	mode := "--dynamic"
	if s.isStatic {
		mode = "--service=" + service
	}
	args := []string{"envoy", "run", mode, "--listen", proxyAddr, "--envoy", d.tools.paths["envoy"]}
	if s.hasTwoServers {
		first := localfleet.DefaultAddresses()
		second, err := startSecondServer(ctx, d)
		if err != nil {
			return err
		}
		args = append(args, "--eds", first.XDS+","+second.XDS, "--server", first.HTTP+","+second.HTTP)
	}
	d.proxy, err = d.spawn(proxyMachine, "rollcall", args...)
	return err
}

func (s setup) startEndpoint(_ context.Context, d *deployment, e *endpoint) error {
	if s.hasUnequalWeights && e == d.endpoints[len(d.endpoints)-1] {
		return s.runApp(d, e, "--weight", "2")
	}
	return s.runApp(d, e)
}

func startSampleEnvoy(d *deployment, path string) error {
	sample, err := os.ReadFile(path) // #nosec G304 -- The path is a constant.
	if err != nil {
		return err
	}
	return startWithConfig(d, "envoy.yaml", strings.ReplaceAll(string(sample), "myservice", service),
		"envoy", "--config-path", "envoy.yaml", "--disable-hot-restart", "--log-level", "warning")
}

// startSecondServer starts an EDS server on the last machine, and waits until the first server has reached it.
func startSecondServer(ctx context.Context, d *deployment) (localfleet.Addresses, error) {
	const machine = numMachines - 1
	ip := d.network.Addr(machine)
	at := localfleet.Addresses{HTTP: ip + ":8080", XDS: ip + ":18000", Gossip: ip + ":7946"}
	server, err := d.spawn(machine, "rollcall", "eds", "--insecure", "--data-dir", "data-2", "--join", edsGossipAddr(d),
		"--http", at.HTTP, "--xds", at.XDS, "--gossip", at.Gossip)
	if err != nil {
		return at, err
	}
	first, second := d.api(localfleet.DefaultAddresses().HTTP), d.api(at.HTTP)
	return at, server.Await(ctx, func(ctx context.Context) error {
		var status client.Status
		if err := first.Get(ctx, "/status", &status); err != nil {
			return err
		}
		if !slices.ContainsFunc(status.Servers, func(p client.Peer) bool { return p.Address == at.Gossip && p.Reached }) {
			return fmt.Errorf("the first EDS server knows only %+v", status.Servers)
		}
		return second.Ready(ctx)
	})
}

// measureFailingShare measures the share of the requests that are lost to the failing endpoint.
func measureFailingShare(ctx context.Context, d *deployment, results samples) error {
	if err := backoff.Sleep(ctx, settleTime); err != nil {
		return err
	}
	l := startLoad(ctx, []*testfleet.Client{d.client}, d.callerTimeout)
	defer l.stop()
	if err := backoff.Sleep(ctx, failingLoadTime); err != nil {
		return err
	}
	answers := l.stop()
	results.add(columnFailing, 100*countLost(answers)/float64(len(answers)))
	return nil
}

// printSetups prints a Markdown table with a line for each setup.
func printSetups(w io.Writer, results []stackResult) error {
	return printColumns(w, "Setup", results, columnCrash, columnHangOfFive, columnHangOfTwo, columnSlow, columnFailing)
}
