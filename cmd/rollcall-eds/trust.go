package main

import (
	"fmt"

	"github.com/spf13/pflag"

	"github.com/rollcall-fleet/rollcall/cmd/rollcall/cli"
	"github.com/rollcall-fleet/rollcall/cmd/rollcall/member"
	"github.com/rollcall-fleet/rollcall/eds"
	"github.com/rollcall-fleet/rollcall/internal/auth/keyfile"
)

// edsTrustFlags holds the flags that say how far an EDS server trusts the members of the gossip pool. They cover:
//   - Keys. A service with a key can only be registered by members that have the key, which the help calls a reserved
//     service. The EDS key lets members tell real EDS servers from impostors.
//   - What a member may register: addresses other than its own, routes, and service names. --reserved-names forbids
//     names outright, and has nothing to do with service keys.
//   - Limits on the numbers of members, services and endpoints, so that a faulty member cannot exhaust the server's
//     memory.
type edsTrustFlags struct {
	values           eds.Trust
	keyFile, pubFile string
}

func (e *edsTrustFlags) add(fs *pflag.FlagSet) {
	defaults := eds.DefaultOptions().Trust
	member.AddGossipLimitFlags(fs, &e.values.Bounds)
	cli.NetworksVar(fs, &e.values.AllowAddresses, "allow-address",
		"network whose endpoints may be registered from another machine; repeatable")
	cli.FileVar(fs, &e.values.ServiceKeys, "service-keys",
		"file with the public keys of reserved services (see rollcall keygen service NAME); reloaded when it "+
			"changes", cli.NonSecret)
	cli.FileVar(fs, &e.values.RoutePolicy, "route-policy",
		"YAML file that lists the hosts that services without a key may claim, such as shop: "+
			"[shop.example.org, \"*.shop.example.org\"]; reloaded when it changes", cli.NonSecret)
	fs.StringSliceVar(&e.values.Reserved, "reserved-names", nil,
		"comma-separated names that services may not use, because your Envoys have static clusters with "+
			"those names; xds_cluster is always reserved")
	cli.FileVar(fs, &e.keyFile, "eds-key",
		"file with the private key shared by all EDS servers (see rollcall keygen eds)", cli.Secret)
	member.AddEDSPublicFlag(fs, &e.pubFile)
	fs.IntVar(&e.values.AgentEndpoints, "max-agent-endpoints", defaults.AgentEndpoints,
		"maximum number of endpoints that one agent may register")
	fs.IntVar(&e.values.MaxServices, "max-services", defaults.MaxServices,
		"maximum number of services across all members")
	fs.IntVar(&e.values.MaxEndpoints, "max-endpoints",
		defaults.MaxEndpoints, "maximum number of live endpoints per service")
}

// trust validates the flags, reads the EDS key files, and returns the server's trust options.
func (e *edsTrustFlags) trust() (eds.Trust, error) {
	t := e.values
	for name, n := range map[string]int{
		"max-members": t.Bounds.MaxMembers, "max-members-per-address": t.Bounds.MaxMembersPerAddr,
		"max-gossip-connections": t.Bounds.MaxConnections,
		"max-agent-endpoints":    t.AgentEndpoints, "max-services": t.MaxServices, "max-endpoints": t.MaxEndpoints,
	} {
		if n < 1 {
			return t, cli.Usage(fmt.Errorf("--%s is %d: want 1 or more", name, n))
		}
	}
	var err error
	if e.keyFile != "" {
		if t.EDSKey, err = keyfile.ReadEDS(e.keyFile); err != nil {
			return t, cli.Usage(err)
		}
	}
	if e.pubFile != "" {
		if t.EDSPublic, err = keyfile.ReadEDSPublic(e.pubFile); err != nil {
			return t, cli.Usage(err)
		}
	}
	if t.EDSKey == nil && len(t.EDSPublic) > 0 {
		return t, cli.Usage(fmt.Errorf(
			"--eds-pub without --eds-key: members would not treat this server as an EDS server: pass --eds-key too"))
	}
	return t, nil
}
