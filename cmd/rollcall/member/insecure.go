package member

import (
	"log/slog"
	"net/netip"

	"github.com/spf13/pflag"

	"github.com/rollcall-fleet/rollcall/cmd/internal/exposure"
	"github.com/rollcall-fleet/rollcall/cmd/rollcall/cli"
)

// LockGossip is the flag that locks a gossip address.
const LockGossip = "--gossip-key-file FILE (rollcall keygen gossip makes one)"

// InsecureFlag is a flag of every command that opens an address.
type InsecureFlag struct{ on bool }

// Add adds it.
func (i *InsecureFlag) Add(fs *pflag.FlagSet) {
	fs.BoolVar(&i.on, "insecure", false, "allow addresses without a lock that other machines can reach")
}

// Check refuses addresses that are open to other machines. With the flag they are allowed, and
// logged until stop is called.
func (i *InsecureFlag) Check(logger *slog.Logger, addrs ...exposure.Address) (stop func(), err error) {
	open, err := exposure.Check(i.on, addrs...)
	if err != nil {
		return nil, cli.Usage(err)
	}
	return exposure.Warn(logger, open), nil
}

// GossipAddresses returns the gossip addresses of a member. serves is the default IP address.
func GossipAddresses(p *PoolFlags, serves netip.Addr) []exposure.Address {
	locked := p.KeyFile != ""
	flag, gossip := "--gossip", p.Gossip.Addr()
	if !gossip.IsValid() {
		flag, gossip = "--gossip (by default)", serves
	}
	return []exposure.Address{
		{Flag: flag, Addr: gossip, Locked: locked, Lock: LockGossip},
		{Flag: "--advertise", Addr: p.Advertise.Addr(), Locked: locked, Lock: LockGossip},
	}
}
