package joinclient

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"

	"github.com/rollcall-fleet/rollcall/internal/sys/hostos"
)

// Address returns the machine's saved IP address, or the zero value if it has none.
func (s Settings) Address() netip.Addr {
	addr, _ := netip.ParseAddr(s.Get(addrSetting))
	return addr
}

// HasLostAddress reports whether the saved IP address no longer belongs to this machine.
func (s Settings) HasLostAddress() bool { return s.hasLostAddress(hostos.OS{}) }

func (s Settings) hasLostAddress(host hostos.OS) bool {
	return s.Address().IsValid() && !host.HasAddr(s.Address())
}

// checkLocal returns an error unless addr is the zero value or belongs to this machine.
func checkLocal(host hostos.OS, addr netip.Addr) error {
	if addr.IsValid() && (addr.IsUnspecified() || !host.HasAddr(addr)) {
		return fmt.Errorf("%s is not an address of this machine: if NAT translates it to one, "+
			"pass it as --public-ip instead", addr)
	}
	return nil
}

// addressLoss describes a successful renewal by a machine that no longer has its saved address.
type addressLoss struct {
	role   Role
	saved  netip.Addr
	source netip.Addr // The local address from which the EDS server was reached.
	seen   netip.Addr // The address from which the server received the request.
	server netip.Addr // The address at which the server was reached.
	// Whether saved was chosen over the kernel's default. See addressBook.IsChosen.
	wasChosen bool
	// Whether the interface with source has another address that would serve equally well.
	hasAlternative bool
}

// addressLoss collects what is needed to choose a new address, for a machine that no longer has the address in
// settings.
func (r reply) addressLoss(settings Settings, book addressBook) addressLoss {
	seen, _ := netip.ParseAddr(r.Address) // An invalid address matches no other.
	return addressLoss{
		role: r.Role, saved: settings.Address(), source: r.local, seen: seen, server: r.remote.Addr(),
		wasChosen: book.IsChosen, hasAlternative: hasAlternative(r.local),
	}
}

// isUnambiguous reports whether l.source should replace the saved address.
func (l addressLoss) isUnambiguous() bool {
	switch {
	// The machine still has the address, but this process cannot see it, as in a container that shares the directory.
	case l.seen == l.saved, l.role == EDS && l.server == l.saved:
		return false
	// The server was reached through a tunnel or on this machine, which says nothing about the machine's address.
	case l.source.IsLoopback():
		return false
	case !l.role.HasGossipKeys(): // Nothing connects to such a machine, so any address will do.
		return true
	default:
		// A chosen address may come back, as a floating address does that is assigned late. With an alternative, it is
		// unclear which address is meant.
		return !l.wasChosen && !l.hasAlternative
	}
}

// reportedAddresses returns the value of Request.Addresses. address and publicIP may be zero. IPv6 addresses are left out
// unless the machine uses one, because temporary ones change often, and every change is replicated between servers.
func reportedAddresses(host hostos.OS, address, publicIP netip.Addr) (texts []string) {
	var others []netip.Addr
	if !host.IsSimulated() {
		others = slices.Concat(interfaceAddrs()...)
	}
	for i, addr := range slices.Concat([]netip.Addr{address, publicIP}, others) {
		isArgument := i < 2
		isUnusedIPv6 := !addr.Is4() && address.Is4()
		if addr.IsValid() && (isArgument || !isUnusedIPv6) {
			texts = append(texts, addr.String())
		}
	}
	return Distinct(texts)
}

// isContainerBridge reports whether an interface belongs to Docker or Podman, going by their naming conventions. Its
// addresses are the same on many machines, and come and go with containers.
func isContainerBridge(name string) bool {
	isUserNetwork := strings.HasPrefix(name, "br-") && len(name) == len("br-0123456789ab")
	isDocker := strings.HasPrefix(name, "docker") || isUserNetwork
	isPodman := strings.HasPrefix(name, "podman") || strings.HasPrefix(name, "cni-")
	return isDocker || isPodman
}

// interfaceAddrs returns the routable addresses of each network interface except container bridges, or nothing if they
// cannot be read.
func interfaceAddrs() (all [][]netip.Addr) {
	interfaces, _ := net.Interfaces()
	for _, i := range interfaces {
		if isContainerBridge(i.Name) {
			continue
		}
		var routable []netip.Addr
		addrs, _ := i.Addrs()
		for _, a := range addrs {
			if prefix, err := netip.ParsePrefix(a.String()); err == nil && prefix.Addr().IsGlobalUnicast() {
				routable = append(routable, prefix.Addr())
			}
		}
		all = append(all, routable)
	}
	return all
}

// hasAlternative reports whether the interface with addr has another address of the same family.
func hasAlternative(addr netip.Addr) bool {
	return slices.ContainsFunc(interfaceAddrs(), func(addrs []netip.Addr) bool {
		return slices.Contains(addrs, addr) &&
			slices.ContainsFunc(addrs, func(a netip.Addr) bool { return a != addr && a.Is4() == addr.Is4() })
	})
}

// isDefaultSource reports whether the kernel would use source to reach remote. It sends no packets.
func isDefaultSource(host hostos.OS, source netip.Addr, remote netip.AddrPort) bool {
	if host.IsSimulated() || source.IsLoopback() || source == remote.Addr() {
		return true
	}
	dialer := net.Dialer{Control: preferStableAddress}
	conn, err := dialer.DialContext(context.Background(), "udp", remote.String())
	if err != nil {
		return false
	}
	defer conn.Close()
	return addrPortOf(conn.LocalAddr()).Addr() == source
}

func addrPortOf(addr net.Addr) netip.AddrPort {
	parsed, _ := netip.ParseAddrPort(addr.String()) // The addresses of TCP and UDP sockets are always valid.
	return netip.AddrPortFrom(parsed.Addr().Unmap(), parsed.Port())
}

// isAt reports whether a server's host:port has the given IP address.
func isAt(server string, ip netip.Addr) bool {
	addr, err := netip.ParseAddrPort(server)
	return err == nil && addr.Addr() == ip
}

// movedServerCandidates returns where the EDS server on this machine may be listening, now that the machine has lost
// the address that the server had.
func (s Settings) movedServerCandidates() (servers []string) {
	for _, api := range s.APIs() {
		old, err := netip.ParseAddrPort(api)
		if err != nil || old.Addr() != s.Address() {
			continue
		}
		for _, addr := range slices.Concat(interfaceAddrs()...) {
			servers = append(servers, netip.AddrPortFrom(addr, old.Port()).String())
		}
	}
	return servers
}
