package gossip

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"strings"

	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/config/opterr"
	"github.com/rollcall-fleet/rollcall/internal/config/userinput"
)

// lookupFunc resolves a host name to all of its IP addresses.
type lookupFunc func(ctx context.Context, host string) ([]netip.Addr, error)

// seed is a parsed entry of Options.Seeds: the address of an existing member through which to join the pool.
type seed struct {
	text string
	host string         // Host name to resolve. Empty if the seed is an IP address.
	addr netip.AddrPort // If host is set, only the port is meaningful.
}

func parseSeeds(texts []string) ([]seed, error) {
	seeds := make([]seed, 0, len(texts))
	for _, text := range texts {
		s, err := parseSeed(text)
		if err != nil {
			return nil, opterr.Errorf("%s has %q: %w", opterr.Name("Seeds"), text, err)
		}
		seeds = append(seeds, s)
	}
	return seeds, nil
}

// SeedAddr parses a seed that is given as an IP address with an optional port. It returns false if the seed is invalid
// or is a host name, which would need a DNS lookup.
func SeedAddr(text string) (netip.AddrPort, bool) {
	s, err := parseSeed(text)
	return s.addr, err == nil && s.host == ""
}

// checkSeeds parses the seeds. It returns an error if one is malformed or would be unable to reach this member.
func (o *Options) checkSeeds() ([]seed, error) {
	seeds, err := parseSeeds(o.Seeds)
	if err != nil {
		return nil, err
	}
	name, addr := o.publicAddr()
	for _, s := range seeds {
		if s.host == "" && o.isLoopbackOnly() && isRemoteAddr(s.addr) {
			return nil, opterr.Errorf("seed %q is on another machine, which cannot reach this member at %s: "+
				"set %s to an address of this machine that the seed can reach", s.text, addr.Addr(), name)
		}
	}
	return seeds, nil
}

// publicAddr returns the address that is announced to other members, and the name of the option that it comes from.
func (o *Options) publicAddr() (from opterr.Name, addr netip.AddrPort) {
	if o.Advertise.IsValid() {
		return "Advertise", o.Advertise
	}
	return "Bind", o.Bind
}

// isLoopbackOnly reports whether only members on this machine can reach this one.
func (o *Options) isLoopbackOnly() bool {
	_, addr := o.publicAddr()
	return o.Transport == nil && addr.Addr().Unmap().IsLoopback()
}

// isRemoteAddr reports whether addr belongs to another machine. It relies on the kernel choosing a local destination
// address as the source address too. It sends no packets.
func isRemoteAddr(addr netip.AddrPort) bool {
	if addr.Addr().IsLoopback() {
		return false
	}
	conn, err := net.DialUDP("udp", nil, net.UDPAddrFromAddrPort(addr))
	if err != nil {
		return true // Every local address has a route.
	}
	defer conn.Close()
	source, ok := conn.LocalAddr().(*net.UDPAddr)
	return !ok || source.AddrPort().Addr().Unmap() != addr.Addr()
}

func parseSeed(text string) (seed, error) {
	host, port, err := userinput.HostPort(text, DefaultPort)
	if err != nil {
		return seed{}, err
	}
	if ip, err := netip.ParseAddr(host); err == nil {
		addr := netip.AddrPortFrom(ip.Unmap(), port)
		return seed{text: text, addr: addr}, fleet.CheckAddr(addr)
	}
	if host == "" || strings.ContainsAny(host, " \t\r\n/:[]%") {
		return seed{}, errors.New("want an IP address or a name, and commas between several")
	}
	return seed{text: text, host: host, addr: netip.AddrPortFrom(netip.Addr{}, port)}, nil
}
