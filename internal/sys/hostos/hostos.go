// Package hostos stands between rollcall and the operating system wherever the fleet simulation (e2e/sim) has
// to replace the latter: the network, the kernel's list of connections, and a full disk.
//
// The simulation runs many processes in one test, so the replacement travels in each process's context. With any other
// context, and with the zero OS, every method uses the real operating system.
package hostos

import (
	"context"
	"crypto/tls"
	"net"
	"net/netip"

	"github.com/rollcall-fleet/rollcall/internal/sys/knock"
	"github.com/rollcall-fleet/rollcall/internal/sys/localaddr"
	"github.com/rollcall-fleet/rollcall/internal/sys/openconns"
)

// Simulator is the operating system as one simulated process sees it.
type Simulator interface {
	// Addr returns the machine's only address besides loopback.
	Addr() netip.Addr
	Listen(network, address string) (net.Listener, error)
	Dial(ctx context.Context, network, address string) (net.Conn, error)
	// ListenGossip returns a memberlist.Transport. The type is not named here, because packages that must not link
	// memberlist import this one.
	ListenGossip(bind netip.AddrPort) (transport any, err error)
	// RemoteAddrs lists the other ends of the open connections to an endpoint on this machine.
	RemoteAddrs(endpoint netip.AddrPort) ([]netip.AddrPort, error)
	// DiskError returns the error with which writes to the disk currently fail, or nil.
	DiskError() error
	// ForbidRealDials returns a context with which net.Dialer does not connect.
	ForbidRealDials(parent context.Context) context.Context
}

// OS is the operating system on which a process runs. The zero value is the real one.
type OS struct{ sim Simulator }

// Simulated returns an OS that uses sim.
func Simulated(sim Simulator) OS { return OS{sim} }

type contextKey struct{}

// From returns the OS that ctx carries, or the real one.
func From(ctx context.Context) OS {
	o, _ := ctx.Value(contextKey{}).(OS)
	return o
}

// Context returns a context that carries o.
func (o OS) Context(parent context.Context) context.Context {
	if o.sim == nil {
		return parent
	}
	return context.WithValue(o.sim.ForbidRealDials(parent), contextKey{}, o)
}

// IsSimulated reports whether o is not the real operating system.
func (o OS) IsSimulated() bool { return o.sim != nil }

// Listen is like net.Listen.
func (o OS) Listen(network, address string) (net.Listener, error) {
	if o.sim != nil {
		return o.sim.Listen(network, address)
	}
	return net.Listen(network, address)
}

// Dial is like net.Dialer.DialContext. It supports package knock.
func (o OS) Dial(ctx context.Context, network, address string) (net.Conn, error) {
	if o.sim != nil {
		return o.sim.Dial(ctx, network, address)
	}
	return knock.Dialer(ctx).DialContext(ctx, network, address)
}

// Dial connects on the OS that ctx carries.
func Dial(ctx context.Context, network, address string) (net.Conn, error) {
	return From(ctx).Dial(ctx, network, address)
}

// DialTLS opens a TCP connection with d. A simulated OS ignores d.NetDialer, so the caller must limit ctx.
func (o OS) DialTLS(ctx context.Context, d *tls.Dialer, address string) (net.Conn, error) {
	if o.sim == nil {
		return d.DialContext(ctx, "tcp", address)
	}
	plain, err := o.sim.Dial(ctx, "tcp", address)
	if err != nil {
		return nil, err
	}
	config := d.Config.Clone()
	if config.ServerName == "" {
		config.ServerName, _, _ = net.SplitHostPort(address) // The dial has shown that the address is valid.
	}
	conn := tls.Client(plain, config)
	if err := conn.HandshakeContext(ctx); err != nil {
		_ = plain.Close()
		return nil, err
	}
	return conn, nil
}

// GossipTransport returns the value for gossip.Options.Transport, whose type T must be. On the real OS that is nil,
// which makes the pool open its own sockets.
func GossipTransport[T any](o OS, bind netip.AddrPort) (T, error) {
	var none T
	if o.sim == nil {
		return none, nil
	}
	transport, err := o.sim.ListenGossip(bind)
	if err != nil {
		return none, err
	}
	return transport.(T), nil
}

// HasAddr is like localaddr.Has.
func (o OS) HasAddr(addr netip.Addr) bool {
	if o.sim != nil {
		return addr.IsLoopback() || addr == o.sim.Addr()
	}
	return localaddr.Has(addr)
}

// Connections is like openconns.New.
func (o OS) Connections(endpoint netip.AddrPort) *openconns.Connections {
	if o.sim != nil {
		return openconns.NewWithList(endpoint, o.sim.RemoteAddrs)
	}
	return openconns.New(endpoint)
}

// SimulatedDiskError returns the error with which a simulated disk currently fails. It is always nil on the real OS,
// where the write itself fails.
func (o OS) SimulatedDiskError() error {
	if o.sim != nil {
		return o.sim.DiskError()
	}
	return nil
}
