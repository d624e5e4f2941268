package main

import (
	"net/netip"
	"slices"

	"github.com/spf13/pflag"
)

// serviceFlags reads the parsed flags of a long-running command by name, so it also works without running the command.
type serviceFlags struct{ flags *pflag.FlagSet }

func (s serviceFlags) hasFlag(flag string) bool { return s.flags.Lookup(flag) != nil }

// flagValue returns the value of a flag, or "" if the command has no such flag.
func (s serviceFlags) flagValue(flag string) string {
	if f := s.flags.Lookup(flag); f != nil {
		return f.Value.String()
	}
	return ""
}

// isEmpty reports whether a flag has no value. An empty list prints as "" or "[]", depending on its type.
func (s serviceFlags) isEmpty(flag string) bool {
	return s.flagValue(flag) == "" || s.flagValue(flag) == "[]"
}

// usesFleetCA reports whether the command is an EDS server that secures its own ports with the fleet's CA, as it does
// with --ip.
func (s serviceFlags) usesFleetCA() bool {
	_, err := netip.ParseAddr(s.flagValue("ip"))
	return err == nil && !slices.ContainsFunc([]string{"http-cert", "http-client-ca", "xds-cert", "xds-client-ca"},
		func(flag string) bool { return s.flagValue(flag) != "" })
}

// address returns the effective address of a flag, taking --ip into account.
func (s serviceFlags) address(flag string) (netip.AddrPort, error) {
	addr, err := netip.ParseAddrPort(s.flagValue(flag))
	if ip, ipErr := netip.ParseAddr(s.flagValue("ip")); err == nil && ipErr == nil &&
		slices.Contains([]string{"http", "xds", "gossip"}, flag) && !s.flags.Changed(flag) {
		addr = netip.AddrPortFrom(ip, addr.Port())
	}
	return addr, err
}
