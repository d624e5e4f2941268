package member

import (
	"log/slog"
	"net/netip"

	"github.com/spf13/pflag"

	"github.com/rollcall-fleet/rollcall/cmd/internal/exposure"
	"github.com/rollcall-fleet/rollcall/cmd/rollcall/cli"
)

// GossipAuthHint tells the user which flag secures a gossip address.
const GossipAuthHint = "--gossip-key-file FILE (rollcall keygen gossip makes one)"

// InsecureFlag is the --insecure flag of every command that listens on an address.
type InsecureFlag struct{ on bool }

// Add defines the flag on fs.
func (i *InsecureFlag) Add(fs *pflag.FlagSet) {
	fs.BoolVar(&i.on, "insecure", false, "allow unauthenticated access from other machines")
}

// Check rejects addresses that other machines can reach without authentication. With --insecure it allows them instead,
// and logs a periodic warning until stop is called.
func (i *InsecureFlag) Check(logger *slog.Logger, addrs ...exposure.Address) (stop func(), err error) {
	exposed, err := exposure.Check(i.on, addrs...)
	if err != nil {
		return nil, cli.Usage(err)
	}
	return exposure.Warn(logger, exposed), nil
}

// GossipAddresses returns a member's bind and advertise addresses for InsecureFlag.Check. defaultIP is the bind address
// to use if --gossip is not set.
func GossipAddresses(p *PoolFlags, defaultIP netip.Addr) []exposure.Address {
	secured := p.KeyFile != ""
	flag, gossip := "--gossip", p.Gossip.Addr()
	if !gossip.IsValid() {
		flag, gossip = "--gossip (by default)", defaultIP
	}
	return []exposure.Address{
		{
			Flag:     flag,
			Addr:     gossip,
			Secured:  secured,
			AuthHint: GossipAuthHint,
		},
		{
			Flag:     "--advertise",
			Addr:     p.Advertised().Addr(),
			Secured:  secured,
			AuthHint: GossipAuthHint,
		},
	}
}
