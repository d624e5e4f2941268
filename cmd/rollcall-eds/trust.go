package main

import (
	"fmt"

	"github.com/spf13/pflag"

	"github.com/rollcall-fleet/rollcall/cmd/rollcall/cli"
	"github.com/rollcall-fleet/rollcall/cmd/rollcall/member"
	"github.com/rollcall-fleet/rollcall/eds"
	"github.com/rollcall-fleet/rollcall/internal/auth/keyfile"
)

// edsTrustFlags holds an EDS server's flags for keys and for limits on what members may register.
type edsTrustFlags struct {
	t                eds.Trust
	keyFile, pubFile string
}

func (e *edsTrustFlags) add(fs *pflag.FlagSet) {
	defaults := eds.DefaultOptions().Trust
	member.AddBoundsFlags(fs, &e.t.Bounds)
	cli.NetworksVar(fs, &e.t.AllowAddresses, "allow-address", "network in which endpoints registered by another machine are allowed, repeated for several")
	cli.FileVar(fs, &e.t.ServiceKeys, "service-keys", "file with the public keys of reserved services (rollcall keygen service NAME); read again when it changes", cli.Plain)
	cli.FileVar(fs, &e.t.RoutePolicy, "route-policy", "YAML file of the hosts that services without a key may claim, such as shop: [shop.example.org, \"*.shop.example.org\"]; read again when it changes", cli.Plain)
	fs.StringSliceVar(&e.t.Reserved, "reserved-names", nil, "names that no service may have, since your Envoys have static clusters with these names, comma-separated; xds_cluster is always reserved")
	cli.FileVar(fs, &e.keyFile, "eds-key", "file with the private key of the EDS servers (rollcall keygen eds), the same on all of them", cli.Secret)
	member.AddEDSPublicFlag(fs, &e.pubFile)
	fs.IntVar(&e.t.AgentEndpoints, "max-agent-endpoints", defaults.AgentEndpoints, "maximum of endpoints that the agent of one machine may bring")
	fs.IntVar(&e.t.MaxServices, "max-services", defaults.MaxServices, "maximum of services of all members")
	fs.IntVar(&e.t.MaxEndpoints, "max-endpoints", defaults.MaxEndpoints, "maximum of live endpoints of a service")
}

func (e *edsTrustFlags) trust() (eds.Trust, error) {
	t := e.t
	for name, n := range map[string]int{
		"max-members": t.Bounds.MaxMembers, "max-members-per-address": t.Bounds.MaxMembersPerAddr, "max-gossip-connections": t.Bounds.MaxConnections,
		"max-agent-endpoints": t.AgentEndpoints, "max-services": t.MaxServices, "max-endpoints": t.MaxEndpoints,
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
		return t, cli.Usage(fmt.Errorf("--eds-pub without --eds-key: members would not treat this server as an EDS server: pass --eds-key too"))
	}
	return t, nil
}
