package main

import (
	"context"
	"encoding/json"
	"errors"
	"os"
	"strconv"

	"github.com/google/uuid"

	"github.com/rollcall-fleet/rollcall/e2e/soak/app"
)

// appProcess identifies an endpoint's application, or the `rollcall run` that wraps it.
func (e endpoint) appProcess() processID {
	return processID{e.machine, e.service + "-" + string(e.mechanism)}
}

// registrarProcess identifies an endpoint's `rollcall register`, which most endpoints do not have.
func (e endpoint) registrarProcess() processID {
	return processID{e.machine, e.service + "-" + string(e.mechanism) + "-command"}
}

// startEndpoint starts an endpoint's processes, and does not wait until they are ready.
func (f *fleet) startEndpoint(ctx context.Context, e endpoint) error {
	config := app.Config{
		ID:         uuid.NewString(),
		Mechanism:  e.mechanism,
		Service:    e.service,
		Addr:       e.target().addr,
		MachineDir: f.machineDir(e.machine),
	}
	for i := range servers { // The applications prefer different servers.
		config.Servers = append(config.Servers, servers[(e.port/2+i)%len(servers)].ip())
	}
	if e.isContainer() {
		config.Addr = ":" + containerPort
	}
	f.instances[config.ID] = e.target()
	encoded, encodeErr := json.Marshal(config)
	self, selfErr := os.Executable()
	if err := errors.Join(encodeErr, selfErr); err != nil {
		return err
	}
	if e.isContainer() {
		return f.runContainer(ctx, e, string(encoded))
	}
	if e.mechanism == app.Run {
		return f.start(e.appProcess(), f.rollcall, "run", "--service", e.service, "--port", strconv.Itoa(e.port),
			"--health", app.HealthPath, "--", self, appCommand, string(encoded))
	}
	if err := f.start(e.appProcess(), self, appCommand, string(encoded)); err != nil || e.mechanism != app.Register {
		return err
	}
	return f.start(e.registrarProcess(), f.rollcall,
		"register", "--service", e.service, "--address", config.Addr, "--health", app.HealthPath)
}

// stopEndpoint stops an endpoint gracefully. `rollcall register` must have exited before its application stops.
func (f *fleet) stopEndpoint(ctx context.Context, e endpoint) error {
	if e.isContainer() {
		return f.removeContainer(ctx, e)
	}
	return errors.Join(f.stop(ctx, e.registrarProcess()), f.stop(ctx, e.appProcess()))
}

func (f *fleet) killEndpoint(e endpoint) {
	f.kill(e.appProcess())
	f.kill(e.registrarProcess())
}
