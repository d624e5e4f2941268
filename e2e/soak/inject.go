package main

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"syscall"
	"time"

	"github.com/rollcall-fleet/rollcall/internal/util/backoff"
)

// catchUpTime is how long a server runs between two pauses. It is enough to notice the first pause, but less than the
// server waits before it answers clients again.
const catchUpTime = 150 * time.Millisecond

// healFunc ends a fault.
type healFunc func() error

func nothingToHeal() error { return nil }

// inject begins a fault, and returns the function that ends it. It does not change the model.
func (f *fleet) inject(ctx context.Context, x fault) (healFunc, error) {
	m := x.machine
	switch x.kind {
	case killEndpoint, restartEndpoint, replaceContainer:
		return f.replaceEndpoint(ctx, x)
	case killContainer:
		return f.killContainer(ctx, f.model.endpoints[x.endpoint])
	case killAgent:
		f.kill(processID{m, agentJob})
		return func() error { return f.startAgent(m) }, nil
	case killEnvoy, killServer:
		f.killAllOn(m)
		return func() error { return f.boot(ctx, m) }, nil
	case killMachine:
		reconnect, err := f.disconnect(ctx, m) // This comes first, because a machine without power resets no connection.
		f.killAllOn(m)
		return func() error { return errors.Join(reconnect(), f.boot(ctx, m)) }, err

	case pauseEndpoint:
		return f.pause(f.model.endpoints[x.endpoint].appProcess())
	case pauseContainer:
		return f.pauseContainer(ctx, f.model.endpoints[x.endpoint])
	case pauseAgent:
		return f.pause(processID{m, agentJob})
	case pauseEnvoy:
		return f.pause(processID{m, envoyJob})
	case pauseServer:
		return f.pause(processID{m, serverJob})
	case pauseServerTwice:
		return f.pauseTwice(ctx, processID{m, serverJob})

	case partitionMachine, partitionServer:
		return f.disconnect(ctx, m)
	case partitionFromPeers, partitionEnvoy:
		return f.partition(ctx, m, without(servers, m)...)
	case partitionFromUpstream:
		return f.partition(ctx, m, x.other)

	case loseDatabase:
		f.killAllOn(m)
		return func() error { return f.boot(ctx, m) }, os.RemoveAll(f.dataDir(m))
	case loseDisk:
		f.killAllOn(m)
		return nothingToHeal, os.RemoveAll(f.disk(m))

	case revokeUpstream, revokeEnvoy, revokeOperator, revokeServer:
		return nothingToHeal, f.revoke(ctx, m, x.other)

	case overrideEndpoint:
		return nothingToHeal, f.writeOverride(ctx, m, x.target, x.override)
	case undoOverride:
		return nothingToHeal, f.write(ctx, m, "undo", x.target.service, x.target.addr)
	case drainMachine:
		return nothingToHeal, f.write(ctx, m, "drain", x.other.ip(), "--ahead")
	case undrainMachine:
		return nothingToHeal, f.write(ctx, m, "undrain", x.other.ip())
	case conflictingWrites:
		return f.writeOnBothSides(ctx, x)
	default:
		return nil, fmt.Errorf("the fault %q is not implemented", x.kind)
	}
}

// replaceEndpoint kills or stops an endpoint. Healing starts it again, possibly on another port.
func (f *fleet) replaceEndpoint(ctx context.Context, x fault) (healFunc, error) {
	old := f.model.endpoints[x.endpoint]
	successor := old
	successor.port = x.port
	heal := func() error { return f.startEndpoint(ctx, successor) }
	if x.kind != killEndpoint {
		return heal, f.stopEndpoint(ctx, old)
	}
	f.killEndpoint(old)
	return heal, nil
}

func (f *fleet) pause(id processID) (healFunc, error) {
	return func() error { return f.signal(id, syscall.SIGCONT) }, f.signal(id, syscall.SIGSTOP)
}

func (f *fleet) pauseTwice(ctx context.Context, id processID) (healFunc, error) {
	resume, err := f.pause(id)
	if err := errors.Join(err, backoff.Sleep(ctx, 2*time.Second), resume(), backoff.Sleep(ctx, catchUpTime)); err != nil {
		return nil, err
	}
	return f.pause(id)
}

func (f *fleet) disconnect(ctx context.Context, m machine) (healFunc, error) {
	return func() error { return f.network.Cut(ctx, int(m), false) }, f.network.Cut(ctx, int(m), true)
}

func (f *fleet) partition(ctx context.Context, m machine, from ...machine) (healFunc, error) {
	hosts := make([]int, len(from))
	for i, other := range from {
		hosts[i] = int(other)
	}
	return func() error { return f.network.Partition(ctx, int(m)) }, f.network.Partition(ctx, int(m), hosts...)
}

// revoke revokes a machine and leaves its processes running. It uses the API, because the command would wait for the
// rotation of the gossip key, which the round's other fault may hold up.
func (f *fleet) revoke(ctx context.Context, m, server machine) error {
	api, err := f.apiAs(desk, server)
	if err != nil {
		return err
	}
	defer api.HTTP.CloseIdleConnections()
	_, err = api.Expect(ctx, http.StatusOK, http.MethodDelete, "/machines/"+f.model.name(m), "")
	return err
}

// write runs an operator's command on the machine of an EDS server, which reaches that server even in a partition.
func (f *fleet) write(ctx context.Context, server machine, args ...string) error {
	_, err := f.command(ctx, server, append(args, "--server", server.ip(), "--yes")...)
	return err
}

// writeOverride passes --ahead, because the round's other fault may have removed the endpoint.
func (f *fleet) writeOverride(ctx context.Context, server machine, t target, o override) error {
	if o.state != "" {
		return f.write(ctx, server, o.state, t.service, t.addr, "--ahead")
	}
	return f.write(ctx, server, "weight", t.service, t.addr, fmt.Sprint(o.weight), "--ahead")
}

// writeOnBothSides sets different weights on the two sides of a partition. The later write must win.
func (f *fleet) writeOnBothSides(ctx context.Context, x fault) (healFunc, error) {
	heal, err := f.partition(ctx, x.machine, without(servers, x.machine)...)
	if err != nil {
		return nil, err
	}
	if err := f.writeOverride(ctx, x.machine, x.target, override{weight: x.override.weight + 1}); err != nil {
		return nil, err
	}
	return heal, f.writeOverride(ctx, x.other, x.target, x.override)
}
