package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/rollcall-fleet/rollcall/e2e/soak/app"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

// The jobs of the processes that are not part of an endpoint.
const (
	serverJob = "eds"
	envoyJob  = "envoy"
	agentJob  = "agent"
)

// debugAddr is where each EDS server serves its profiles.
const debugAddr = "127.0.0.1:6060"

// detailedHeapProfile makes Go sample its allocations every 512 bytes. The default of 512 KiB is as large as the whole
// growth of the heap in a run.
const detailedHeapProfile = "GODEBUG=memprofilerate=512"

// forgetAfter is how long the EDS servers remember members that have died. With the default of an hour, that list would
// grow for the whole run, and could not be told from a leak. It exceeds recoveryTimeout, so that forgetting a member
// cannot make a round pass.
const forgetAfter = 5 * time.Minute

// fleet sets up and operates rollcall on the machines of a lab, with the commands that the manual gives.
type fleet struct {
	*lab
	model     *model
	instances map[string]target // The address of every application that was ever started, by its ID.
	profile   bool              // Whether the survivor records detailed heap profiles.
}

// setUp creates the fleet and starts all of its processes.
func (f *fleet) setUp(ctx context.Context) error {
	if err := f.startServer(survivor, "--ip", survivor.ip()); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, recoveryTimeout)
	defer cancel()
	err := f.running[processID{survivor, serverJob}].Await(ctx, func(context.Context) error {
		_, err := os.Stat(filepath.Join(f.machineDir(survivor), "machine.yaml"))
		return err
	})
	if err != nil {
		return err
	}
	for m := survivor + 1; m < numMachines; m++ {
		if err := f.joinAndBoot(ctx, m); err != nil {
			return err
		}
		if m.role() == "eds" {
			if err := f.awaitListed(ctx, m); err != nil {
				return err
			}
		}
	}
	return nil
}

// awaitListed waits until machines that join are given the address of an EDS server.
func (f *fleet) awaitListed(ctx context.Context, server machine) error {
	return localfleet.Eventually(ctx, func(ctx context.Context) error {
		_, renewErr := f.command(ctx, survivor, "join")
		saved, readErr := os.ReadFile(filepath.Join(f.machineDir(survivor), "machine.yaml"))
		if !strings.Contains(string(saved), server.ip()+":") {
			return errors.Join(fmt.Errorf("%s does not list %s", survivor, server), renewErr, readErr)
		}
		return nil
	})
}

// joinAndBoot invites a machine, has it join, and starts its processes.
func (f *fleet) joinAndBoot(ctx context.Context, m machine) error {
	line, err := f.command(ctx, survivor,
		"invite", "--server", survivor.ip(), "--role", m.role(), "--from", m.ip(), "--yes")
	if err != nil {
		return err
	}
	join := strings.Fields(strings.TrimPrefix(line, "rollcall"))
	if _, err := f.command(ctx, m, append(join, "--name", f.model.name(m))...); err != nil {
		return err
	}
	return f.boot(ctx, m)
}

// boot starts all processes of a machine.
func (f *fleet) boot(ctx context.Context, m machine) error {
	switch m.role() {
	case "eds":
		return f.startServer(m)
	case "envoy":
		return f.startEnvoy(m)
	case "upstream":
		if f.model.hasContainers(m) {
			if err := f.startEngine(ctx, m); err != nil {
				return err
			}
		}
		errs := []error{f.startAgent(m)}
		for _, e := range f.model.endpoints {
			if e.machine == m {
				errs = append(errs, f.startEndpoint(ctx, e))
			}
		}
		return errors.Join(errs...)
	default:
		return nil
	}
}

// replace brings back a machine that was revoked or has lost its disk, as a new machine at the same address.
func (f *fleet) replace(ctx context.Context, m machine) error {
	f.killAllOn(m)
	if err := os.RemoveAll(f.disk(m)); err != nil {
		return err
	}
	f.model.rejoin(m)
	return f.joinAndBoot(ctx, m)
}

func (f *fleet) startServer(m machine, flags ...string) error {
	line := []string{
		f.rollcall, "eds", "--consul", "--data-dir", f.dataDir(m), "--debug", debugAddr, "--forget", forgetAfter.String(),
	}
	if f.profile && m == survivor {
		line = append([]string{"env", detailedHeapProfile}, line...)
	}
	return f.start(processID{m, serverJob}, line[0], append(line[1:], flags...)...)
}

// startEnvoy starts an Envoy. The two Envoys use different variants of xDS.
func (f *fleet) startEnvoy(m machine) error {
	api := "delta-ads"
	if m == edge2 {
		api = "ads"
	}
	return f.start(processID{m, envoyJob}, f.rollcall,
		"envoy", "run", "--dynamic", "--api", api, "--node-id", m.String())
}

// startAgent starts an agent. If the machine has a container engine, the agent shares its namespaces, so that it sees
// the containers' processes as it would on a real machine.
func (f *fleet) startAgent(m machine) error {
	line := []string{f.rollcall, "agent", "--consul", "--http", app.AgentAddr, "--name", m.String()}
	if f.model.hasContainers(m) {
		line = f.inEngine(m, append(line, "--containers", engineSocket)...)
	} else {
		line = append(line, "--containers", "none")
	}
	return f.start(processID{m, agentJob}, line[0], line[1:]...)
}
