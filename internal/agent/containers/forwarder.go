package containers

import (
	"fmt"
	"net/netip"
	"slices"

	"github.com/rollcall-fleet/rollcall/internal/sys/openconns"
)

// A rootless engine publishes a port with a process that accepts every connection and then tries to forward it. This
// machine cannot reach such a container in any other way, so a tcp check would pass before the application listens.
// The agent therefore also looks for the application's socket in /proc.

// hostKernelRuntimes are the runtimes whose containers have their sockets in this machine's kernel, unlike those of
// gVisor or Kata. Podman reports "oci".
var hostKernelRuntimes = []string{"", "runc", "crun", "oci", "io.containerd.runc.v2"}

// forwarding describes an endpoint whose tcp check reaches only the engine's port forwarder.
type forwarding struct {
	port           uint16 // The container port. Zero for any other endpoint.
	usesHostKernel bool
}

// findForwarding returns the forwarding of an endpoint whose addresses and health check have been resolved.
func (spec serviceSpec) findForwarding(c *container, e Endpoint) forwarding {
	if e.AgentCheck() != HealthTCP || e.DirectAddr.IsValid() || spec.network != "" {
		return forwarding{}
	}
	port, err := c.servicePort(spec.port, false)
	if err != nil || len(c.NetworkSettings.Ports[portKey(port)]) == 0 {
		return forwarding{}
	}
	return forwarding{port, slices.Contains(hostKernelRuntimes, c.HostConfig.Runtime)}
}

func (e Endpoint) areSocketsVisible() bool {
	return e.forwarding.usesHostKernel && e.IsProcessVisible()
}

// CheckListening returns an error if a tcp check would reach only a port forwarder, and the application behind it is
// known not to listen.
func (e Endpoint) CheckListening() error {
	if !e.areSocketsVisible() {
		return nil
	}
	listeners, err := openconns.ListenAddrs(e.PID, e.forwarding.port)
	if err == nil && !slices.ContainsFunc(listeners, isReachable) {
		return fmt.Errorf("nothing listens on port %d of the container, other than on loopback", e.forwarding.port)
	}
	return nil
}

func isReachable(listener netip.Addr) bool { return !listener.IsLoopback() }

// CheckListenAddress returns an error if the application is known to listen only on addresses that its requests do not
// go to, which is usually the container's loopback address.
func (e Endpoint) CheckListenAddress() error {
	if !e.DirectAddr.IsValid() || !e.IsProcessVisible() {
		return nil
	}
	listeners, _ := openconns.ListenAddrs(e.PID, e.DirectAddr.Port()) // Without the list, there is nothing to explain.
	getsRequests := func(a netip.Addr) bool { return a.IsUnspecified() || a == e.DirectAddr.Addr() }
	if len(listeners) == 0 || slices.ContainsFunc(listeners, getsRequests) {
		return nil
	}
	return fmt.Errorf("it listens only on %s in the container: make it listen on 0.0.0.0",
		netip.AddrPortFrom(listeners[0], e.DirectAddr.Port()))
}

// CheckWarning returns a warning if the health check can pass before the application listens, and otherwise "".
func (e Endpoint) CheckWarning() string {
	if e.forwarding.port == 0 || e.areSocketsVisible() {
		return ""
	}
	return "its tcp check reaches only the engine's port forwarder, and passes before the application listens: " +
		"set the label rollcall.health to a path"
}
