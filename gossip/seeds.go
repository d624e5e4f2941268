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

// lookupFunc finds all addresses of a host name.
type lookupFunc func(ctx context.Context, host string) ([]netip.Addr, error)

// seed is a member's address as an operator wrote it.
type seed struct {
	text string
	host string         // a name to look up, or empty
	addr netip.AddrPort // without a host: the address; with one: only the port counts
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

// SeedAddr is the address that a seed names; false for a host name, which wants to
// be looked up.
func SeedAddr(text string) (netip.AddrPort, bool) {
	s, err := parseSeed(text)
	return s.addr, err == nil && s.host == ""
}

// checkSeeds returns the seeds, or an error when one is written wrongly or could not answer
// this member.
func (o *Options) checkSeeds() ([]seed, error) {
	seeds, err := parseSeeds(o.Seeds)
	if err != nil {
		return nil, err
	}
	name, addr := o.told()
	for _, s := range seeds {
		if s.host == "" && o.local() && elsewhere(s.addr) {
			return nil, opterr.Errorf("seed %q is on another machine, which cannot reach this member at %s: set %s to an address of this machine that the seed can reach", s.text, addr.Addr(), name)
		}
	}
	return seeds, nil
}

// told is the address that other members receive, and the option that it is from.
func (o *Options) told() (from opterr.Name, addr netip.AddrPort) {
	if o.Advertise.IsValid() {
		return "Advertise", o.Advertise
	}
	return "Bind", o.Bind
}

// local reports whether only members on this machine can reach this one.
func (o *Options) local() bool {
	_, addr := o.told()
	return o.Transport == nil && addr.Addr().Unmap().IsLoopback()
}

// elsewhere reports whether addr is on another machine: packets to an address of this one
// have that address as their source. It sends nothing.
func elsewhere(addr netip.AddrPort) bool {
	if addr.Addr().IsLoopback() {
		return false
	}
	conn, err := net.DialUDP("udp", nil, net.UDPAddrFromAddrPort(addr))
	if err != nil {
		return true // every address of this machine has a route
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
