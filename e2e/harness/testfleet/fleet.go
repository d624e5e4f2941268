// Package testfleet adds to package localfleet what only tests and benchmarks need: Envoy's statistics, TLS, other
// requests than GET /, and more ways to start a process. Unlike package harness, it needs no testing.T.
package testfleet

import (
	"context"
	"fmt"
	"os"
	"strconv"
	"sync/atomic"

	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

// Fleet is a [localfleet.Fleet] with this package's clients.
type Fleet struct {
	*localfleet.Fleet
	Admin  *Admin  // Client for the admin interface of the Envoy at Addresses. It wraps the embedded fleet's Admin.
	Client *Client // Sends requests through that Envoy, each on a new connection.
}

// NewFleet returns an empty Fleet. It does not start any process.
func NewFleet(o localfleet.Options) *Fleet {
	f := localfleet.NewFleet(o)
	return &Fleet{Fleet: f, Admin: &Admin{f.Admin}, Client: &Client{*f.Client}}
}

var poolCount atomic.Int32 // Number of names that UniquePoolName has returned.

// UniquePoolName returns a gossip pool name that no other fleet on this machine uses. Fleets that run concurrently need
// distinct names, because one fleet can reuse the port of another fleet's dead member while that fleet is still trying
// to contact the member.
func UniquePoolName() string { return fmt.Sprintf("stage-%d-%d", os.Getpid(), poolCount.Add(1)) }

// Run starts an application under `rollcall run` and waits until it answers on port.
func (f *Fleet) Run(ctx context.Context, port int, program ...string) (*localfleet.Upstream, error) {
	flags := []string{
		"run", "--service", f.Service, "--port", strconv.Itoa(port), "--health", "/", "--join", f.Addresses.Gossip,
	}
	p, err := f.StartMember("run-"+strconv.Itoa(port), flags, append([]string{"--"}, program...))
	if err != nil {
		return nil, err
	}
	return localfleet.AwaitUpstream(ctx, p, port)
}

// StartEnvoyWithBootstrap starts an Envoy with the given bootstrap file, and does not wait for it. The file must put
// the listener and the admin interface at the fleet's addresses.
func (f *Fleet) StartEnvoyWithBootstrap(bootstrap string) (*localfleet.Process, error) {
	return f.StartEnvoyWithFlags("envoy-own", []string{"--bootstrap", bootstrap})
}
