package containers

import (
	"errors"
	"fmt"
	"maps"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"github.com/rollcall-fleet/rollcall/internal/util/spelling"
)

// machine is what the addresses of endpoints depend on.
type machine struct {
	addr     netip.Addr     // as others reach it
	networks []netip.Prefix // of its interfaces, each with the machine's own address there
}

// thisMachine reads the networks each time: an engine makes one for each project of Compose.
func thisMachine(addr netip.Addr) machine {
	m := machine{addr: addr.Unmap()}
	all, _ := net.InterfaceAddrs() // without them, programs are checked at their endpoints' addresses
	for _, a := range all {
		if p, err := netip.ParsePrefix(a.String()); err == nil {
			m.networks = append(m.networks, p)
		}
	}
	return m
}

// routed reports whether others reach a container at its own address in n, since that is an address of the network in which
// they reach the machine: macvlan and ipvlan give such ones. In a network of which the machine is the gateway they do not.
func (m machine) routed(n network) bool {
	return !m.isGateway(n) && slices.ContainsFunc(m.networks, func(p netip.Prefix) bool { return p.Contains(m.addr) && p.Contains(n.addr()) })
}

func (m machine) isGateway(n network) bool {
	gateway, err := netip.ParseAddr(n.Gateway)
	return err == nil && slices.ContainsFunc(m.networks, func(p netip.Prefix) bool { return p.Addr() == gateway })
}

// reaches reports whether this machine reaches a container at its own address in n. It does not where the container is in a
// namespace of a user without rights, whose networks no interface has, nor where both share one of its interfaces, between
// which Linux sends nothing.
func (m machine) reaches(n network) bool {
	return !m.routed(n) && slices.ContainsFunc(m.networks, func(p netip.Prefix) bool { return p.Contains(n.addr()) })
}

// addr is not valid if the container has none in n.
func (n network) addr() netip.Addr {
	for _, text := range []string{n.IPAddress, n.GlobalIPv6Address} {
		if addr, err := netip.ParseAddr(text); err == nil {
			return addr
		}
	}
	return netip.Addr{}
}

// place returns where others reach a port of c, 0 for its only one, and where this machine reaches the program itself.
func (m machine) place(c *container, port uint16, name string) (addr, inner netip.AddrPort, err error) {
	shared := c.HostConfig.NetworkMode == "host"
	if name != "" && !(shared && name == "host") {
		return m.within(c, port, name)
	}
	if port, err = c.port(port, shared); err != nil {
		return addr, inner, err
	}
	if shared {
		addr = netip.AddrPortFrom(m.addr, port)
		return addr, addr, nil
	}
	networks := slices.Sorted(maps.Keys(c.NetworkSettings.Networks))
	if bindings := c.NetworkSettings.Ports[key(port)]; len(bindings) > 0 {
		for _, name := range networks {
			if n := c.NetworkSettings.Networks[name]; m.reaches(n) {
				inner = netip.AddrPortFrom(n.addr(), port)
				break
			}
		}
		addr, err = m.published(port, bindings)
		return addr, inner, err
	}
	for _, name := range networks {
		if n := c.NetworkSettings.Networks[name]; m.routed(n) {
			return netip.AddrPortFrom(n.addr(), port), inner, nil
		}
	}
	return addr, inner, c.unpublished(port)
}

// within is place in a network that a label names: others reach it, it says.
func (m machine) within(c *container, port uint16, name string) (addr, inner netip.AddrPort, err error) {
	n, ok := c.NetworkSettings.Networks[name]
	if !ok {
		names := slices.Sorted(maps.Keys(c.NetworkSettings.Networks))
		if meant := spelling.Nearest(name, names); meant != "" {
			return addr, inner, fmt.Errorf("the container is not in the network %q: did you mean %q?", name, meant)
		}
		return addr, inner, fmt.Errorf("the container is not in the network %q, but in %q", name, names)
	}
	if !n.addr().IsValid() {
		return addr, inner, fmt.Errorf("the container has no address in the network %q", name)
	}
	if port, err = c.port(port, true); err != nil {
		return addr, inner, err
	}
	addr = netip.AddrPortFrom(n.addr(), port)
	if m.reaches(n) {
		inner = addr
	}
	return addr, inner, nil
}

func key(port uint16) string { return strconv.Itoa(int(port)) + "/tcp" }

// port returns the port of the container that is served: the one that a label names, the only one that is published, or,
// where none is or all are reached, the only one that the image exposes.
func (c *container) port(named uint16, all bool) (uint16, error) {
	if named != 0 {
		return named, nil
	}
	var exposed, published []uint16
	for text, bindings := range c.NetworkSettings.Ports {
		if port, ok := tcp(text); ok {
			exposed = append(exposed, port)
			if len(bindings) > 0 {
				published = append(published, port)
			}
		}
	}
	for text := range c.Config.ExposedPorts {
		if port, ok := tcp(text); ok && !slices.Contains(exposed, port) {
			exposed = append(exposed, port)
		}
	}
	if len(published) > 0 && !all {
		exposed = published
	}
	slices.Sort(exposed)
	switch len(exposed) {
	case 1:
		return exposed[0], nil
	case 0:
		return 0, errors.New("the engine knows no port of the container: say with the label rollcall.port at which one its program listens")
	default:
		return 0, fmt.Errorf("the container has the ports %s: say with the label rollcall.port which one is meant", strings.Trim(fmt.Sprint(exposed), "[]"))
	}
}

func tcp(text string) (uint16, bool) {
	number, ok := strings.CutSuffix(text, "/tcp")
	port, err := strconv.ParseUint(number, 10, 16)
	return uint16(port), ok && err == nil
}

// published returns where a published port is at the address of the machine.
func (m machine) published(port uint16, bindings []binding) (netip.AddrPort, error) {
	var elsewhere []string
	for _, b := range bindings {
		at, err := netip.ParseAddr(b.HostIP) // Podman has none for all addresses
		number, bad := strconv.ParseUint(b.HostPort, 10, 16)
		if bad == nil && (err != nil || at == m.addr || at.IsUnspecified() && at.Is4() == m.addr.Is4()) {
			return netip.AddrPortFrom(m.addr, uint16(number)), nil
		}
		elsewhere = append(elsewhere, net.JoinHostPort(b.HostIP, b.HostPort))
	}
	return netip.AddrPort{}, fmt.Errorf("port %d is published at %s alone, and others reach this machine at %s: publish it there, such as with -p %[1]d", port, strings.Join(elsewhere, " and "), m.addr)
}

// unpublished says what to do about a port that others do not reach.
func (c *container) unpublished(port uint16) error {
	for text, bindings := range c.NetworkSettings.Ports {
		if slices.ContainsFunc(bindings, func(b binding) bool { return b.HostPort == strconv.Itoa(int(port)) }) {
			inside, _, _ := strings.Cut(text, "/")
			return fmt.Errorf("port %d is the machine's, at which port %s of the container is published: say that one with the label rollcall.port", port, inside)
		}
	}
	return fmt.Errorf("port %d of the container is not published: add -p %[1]d, or name a network whose addresses others reach with the label rollcall.network", port)
}
