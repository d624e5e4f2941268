// Package agent speaks for what runs on a machine: it follows the containers whose labels ask for it, checks them where they
// are, and tells an EDS server what it finds. It is a member of the pool. All EDS servers keep what it says, so that what it has
// registered is served without it, too, for as long as it answers.
package agent

import (
	"context"
	"crypto/ed25519"
	"errors"
	"log/slog"
	"net/netip"
	"sync"
	"time"

	"github.com/google/uuid"

	"github.com/rollcall-fleet/rollcall/cmd/internal/agent/containers"
	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/gossip"
)

// leaveWithin bounds leaving the pool.
const leaveWithin = 5 * time.Second

// Options configure an agent. Name, Address and Pool are required.
type Options struct {
	Name    string                        // of the machine, by which operators know it
	Address netip.Addr                    // of the machine, as others reach it
	Pool    gossip.Options                // but its Member
	Socket  string                        // of the container engine; "": none is followed
	Keys    map[string]ed25519.PrivateKey // of services that want one
	Ports   Ports

	Locality fleet.Locality // of containers whose labels name none
	Logger   *slog.Logger

	// Control is where to take requests of rollcall stop: a ControlSocket; "": nowhere.
	Control string
}

// Run speaks for the machine until ctx ends. What it has registered is served on.
func Run(ctx context.Context, o Options) error {
	o.Pool.Member = fleet.Member{ID: uuid.New(), Role: fleet.RoleAgent, Started: time.Now(), Version: fleet.FormatVersion}
	o.Pool.Logger = o.Logger
	control, err := listenControl(o.Control, o.Socket, o.Logger)
	if err != nil {
		return err
	}
	if control != nil {
		defer control.Close()
	}
	ports, err := o.Ports.open()
	if err != nil {
		return err
	}
	pool, err := gossip.Start(o.Pool)
	if err != nil {
		for _, p := range ports {
			_ = p.Close()
		}
		return err
	}
	t, r := newTable(o), newRelay(ctx, o.Logger)
	s := &speaker{pool: pool, table: t, relay: r, logger: o.Logger, others: others{pool: pool, logger: o.Logger}}
	var parts sync.WaitGroup
	for _, p := range ports {
		parts.Go(func() { p.serve(ctx, r) })
	}
	parts.Go(func() { s.run(ctx) })
	parts.Go(func() { t.follow(ctx) })
	if control != nil {
		parts.Go(func() { t.serveControl(ctx, control) })
	}
	if o.Socket == "" {
		t.containers(nil, nil)
	} else {
		parts.Go(func() {
			containers.Follow(ctx, containers.Options{Socket: o.Socket, Address: o.Address, Logger: o.Logger, Again: t.again}, t.containers)
		})
	}
	o.Logger.Info("agent runs", "machine", o.Name, "address", o.Address, "gossip", pool.Self().Gossip, "containers", o.Socket)
	<-ctx.Done()
	parts.Wait()
	leaving, cancel := context.WithTimeout(context.WithoutCancel(ctx), leaveWithin)
	defer cancel()
	return errors.Join(pool.Leave(leaving), pool.Close())
}
