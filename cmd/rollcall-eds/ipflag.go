package main

import (
	"net/netip"
	"slices"

	"github.com/spf13/pflag"
)

// This file has the rules of the flag --ip. The EDS server applies them when it starts, and the commands security and
// healthcheck use them to tell what a running server does.

// applyIPFlag sets the addresses that --ip implies, and enables joining if the server uses the fleet's own CA.
func (e *edsFlags) applyIPFlag(fs *pflag.FlagSet) {
	flags := serviceFlags{fs}
	e.opts.HTTP = flags.withIP("http", e.opts.HTTP)
	e.opts.XDS = flags.withIP("xds", e.opts.XDS)
	e.pool.Gossip = flags.withIP("gossip", e.pool.Gossip)
	e.opts.Machines.Join = flags.usesFleetCA()
}

// ip returns the value of --ip, or the zero value if the flag is empty or the command does not have it.
func (s serviceFlags) ip() netip.Addr {
	ip, _ := netip.ParseAddr(s.flagValue("ip"))
	return ip
}

// usesFleetCA reports whether the command is an EDS server that secures its ports with the fleet's own CA. It does so
// with --ip, unless the user has supplied TLS files.
func (s serviceFlags) usesFleetCA() bool {
	tlsFlags := []string{"http-cert", "http-key", "http-client-ca", "xds-cert", "xds-key", "xds-client-ca"}
	return s.ip().IsValid() && !slices.ContainsFunc(tlsFlags, func(flag string) bool { return !s.isEmpty(flag) })
}

// withIP returns the effective address of a flag whose value is addr. --ip replaces the IP address of --http, --xds and
// --gossip, unless the user has set that flag.
func (s serviceFlags) withIP(flag string, addr netip.AddrPort) netip.AddrPort {
	if !s.ip().IsValid() || !slices.Contains([]string{"http", "xds", "gossip"}, flag) || s.flags.Changed(flag) {
		return addr
	}
	return netip.AddrPortFrom(s.ip(), addr.Port())
}

// address parses a flag and returns its effective address.
func (s serviceFlags) address(flag string) (netip.AddrPort, error) {
	addr, err := netip.ParseAddrPort(s.flagValue(flag))
	if err != nil {
		return addr, err
	}
	return s.withIP(flag, addr), nil
}
