package member

import (
	"fmt"

	"github.com/spf13/pflag"

	"github.com/rollcall-fleet/rollcall/cmd/rollcall/cli"
	"github.com/rollcall-fleet/rollcall/gossip"
	"github.com/rollcall-fleet/rollcall/internal/auth/keyfile"
	"github.com/rollcall-fleet/rollcall/upstream"
)

// AddBoundsFlags defines the flags that restrict who may join the gossip pool and how many resources members may use.
func BoundsFlags(fs *pflag.FlagSet, b *gossip.Bounds) {
	byDefault := gossip.Bounds{}.WithDefaults()
	cli.NetworksVar(fs, &b.AllowCIDRs, "allow-cidr", "network from which members may gossip, repeated for several (default any)")
	fs.IntVar(&b.MaxMembers, "max-members", byDefault.MaxMembers, "maximum of live members, and of new ones in a minute")
	fs.IntVar(&b.MaxMembersPerAddr, "max-members-per-address", byDefault.MaxMembersPerAddr, "maximum of live members at one IP address, or in one IPv6 /64")
	fs.IntVar(&b.MaxConnections, "max-gossip-connections", byDefault.MaxConnections, "maximum of open connections to the gossip port; further ones wait")
	fs.Int64Var(&b.MaxBytes, "max-gossip-bytes", byDefault.MaxBytes, "maximum of bytes of messages being read at the gossip port; further ones wait")
}

// AddEDSPublicFlag defines --eds-pub, the file with the EDS servers' public keys.
func EDSPublicFlag(fs *pflag.FlagSet, path *string) {
	cli.FileVar(fs, path, "eds-pub", "file with the public keys of the EDS servers (rollcall keygen eds); members without one of these keys are not treated as EDS servers", cli.Plain)
}

// trustFlags holds an upstream's flags for gossip limits, its service key and the EDS servers' public keys.
type memberTrust struct {
	bounds             gossip.Bounds
	serviceKey, public string
}

func (m *memberTrust) add(fs *pflag.FlagSet) {
	BoundsFlags(fs, &m.bounds)
	cli.FileVar(fs, &m.serviceKey, "service-key", "file with the private key of the service (rollcall keygen service NAME)", cli.Secret)
	EDSPublicFlag(fs, &m.public)
}

// options reads the key files and returns the registration options for service.
func (m *memberTrust) options(service, gossipKeyFile string) ([]upstream.Option, error) {
	opts := []upstream.Option{upstream.WithBounds(m.bounds), upstream.WithKeyFile(gossipKeyFile)}
	if m.serviceKey != "" {
		name, key, err := keyfile.ReadService(m.serviceKey)
		if err != nil {
			return nil, cli.Usage(err)
		}
		if name != service {
			return nil, cli.Usage(fmt.Errorf("--service-key %s is for service %q: want one for %q", m.serviceKey, name, service))
		}
		opts = append(opts, upstream.WithServiceKey(key))
	}
	if m.public != "" {
		keys, err := keyfile.ReadEDSPublic(m.public)
		if err != nil {
			return nil, cli.Usage(err)
		}
		opts = append(opts, upstream.WithEDSKeys(keys...))
	}
	return opts, nil
}
