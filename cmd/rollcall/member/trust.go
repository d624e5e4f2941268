package member

import (
	"fmt"
	"os"

	"github.com/spf13/pflag"

	"github.com/rollcall-fleet/rollcall/cmd/rollcall/cli"
	"github.com/rollcall-fleet/rollcall/gossip"
	"github.com/rollcall-fleet/rollcall/internal/auth/keyfile"
	"github.com/rollcall-fleet/rollcall/upstream"
)

// AddGossipLimitFlags defines the flags that restrict who may join the gossip pool and how many resources members may
// use.
func AddGossipLimitFlags(fs *pflag.FlagSet, b *gossip.Bounds) {
	defaults := gossip.Bounds{}.WithDefaults()
	cli.NetworksVar(fs, &b.AllowCIDRs, "allow-cidr", "network that members may gossip from; repeatable (default: any)")
	fs.IntVar(&b.MaxMembers, "max-members", defaults.MaxMembers,
		"maximum number of live members, and of new members per minute")
	fs.IntVar(&b.MaxMembersPerAddr, "max-members-per-address", defaults.MaxMembersPerAddr,
		"maximum number of live members per IP address or IPv6 /64")
	fs.IntVar(&b.MaxConnections, "max-gossip-connections", defaults.MaxConnections,
		"maximum number of open connections to the gossip port; additional ones wait")
	fs.Int64Var(&b.MaxBytes, "max-gossip-bytes", defaults.MaxBytes,
		"maximum total bytes of messages being read on the gossip port; additional ones wait")
}

// AddEDSPublicFlag defines --eds-pub, the file with the EDS servers' public keys.
func AddEDSPublicFlag(fs *pflag.FlagSet, path *string) {
	cli.FileVar(fs, path, "eds-pub", "file with the EDS servers' public keys (see rollcall keygen eds); only "+
		"members with one of these keys are trusted as EDS servers", cli.NonSecret)
}

// trustFlags holds an upstream's flags for gossip limits, its service key and the EDS servers' public keys.
type trustFlags struct {
	gossipLimits           gossip.Bounds
	serviceKey, edsPubFile string
}

func (t *trustFlags) add(fs *pflag.FlagSet) {
	AddGossipLimitFlags(fs, &t.gossipLimits)
	cli.FileVar(fs, &t.serviceKey, "service-key",
		"file with the service's private key (see rollcall keygen service NAME)", cli.Secret)
	AddEDSPublicFlag(fs, &t.edsPubFile)
}

// options reads the key files and returns the registration options for service.
func (t *trustFlags) options(service, gossipKeyFile string) ([]upstream.Option, error) {
	opts := []upstream.Option{upstream.WithBounds(t.gossipLimits), upstream.WithKeyFile(gossipKeyFile)}
	if t.serviceKey != "" {
		name, key, err := keyfile.ReadService(t.serviceKey)
		if err != nil {
			return nil, cli.Usage(err)
		}
		if name != service {
			return nil, cli.Usage(fmt.Errorf("--service-key %s is for service %q: want one for %q",
				t.serviceKey, name, service))
		}
		opts = append(opts, upstream.WithServiceKey(key))
	}
	if t.edsPubFile != "" {
		keys, err := keyfile.ReadEDSPublic(t.edsPubFile)
		if err != nil {
			return nil, cli.Usage(err)
		}
		opts = append(opts, upstream.WithEDSKeys(keys...), upstream.WithEDSKeyFile(reloadablePath(t.edsPubFile)))
	}
	return opts, nil
}

// reloadablePath returns path if it is a regular file, and "" otherwise, because a pipe can be read only once.
func reloadablePath(path string) string {
	if info, err := os.Stat(path); err != nil || !info.Mode().IsRegular() {
		return ""
	}
	return path
}
