package main

import (
	"net/netip"

	"github.com/rollcall-fleet/rollcall/eds"
	"github.com/rollcall-fleet/rollcall/internal/joinclient"
)

// applyPublicIP makes the server announce publicIP for all of its ports, and accept requests that are addressed to it.
func applyPublicIP(opts *eds.Options, publicIP netip.Addr) {
	if publicIP.IsValid() {
		opts.Machines.PublicIP = publicIP
		opts.Access.Hosts = append(opts.Access.Hosts, publicIP.String())
	}
}

// switchToOwnServer points the machine directory at this server if the server has a new address. The caller must call
// stop before it exits.
func switchToOwnServer(opts eds.Options, machine joinclient.Dir) (stop func()) {
	if !opts.Machines.Join || !machine.Joined() {
		return func() {}
	}
	api := opts.HTTP
	if api.Addr().IsUnspecified() {
		api = netip.AddrPortFrom(opts.Gossip.Addr(), api.Port())
	}
	return machine.SwitchToOwnServer(api, opts.Logger)
}
