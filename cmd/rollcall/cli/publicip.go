package cli

import (
	"errors"
	"net/netip"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/rollcall-fleet/rollcall/internal/joinclient"
)

// PublicIPFlag is the flag that holds a machine's address behind 1:1 NAT.
const PublicIPFlag = "public-ip"

// PublicIPVar adds --public-ip.
func PublicIPVar(fs *pflag.FlagSet, v *netip.Addr) {
	fs.Var(publicIPValue{ipValue{v}}, PublicIPFlag, "IP address at which other machines reach this one through 1:1 NAT, "+
		"or none (default: as saved by rollcall join)")
}

// publicIPValue is an IP address that can be reset with "none", because omitting the flag selects the saved address.
type publicIPValue struct{ ipValue }

func (p publicIPValue) Set(s string) error {
	if s == joinclient.None {
		*p.v = netip.Addr{}
		return nil
	}
	if err := p.ipValue.Set(s); err != nil || !p.v.IsGlobalUnicast() {
		return errors.New("want an IP address that other machines can reach, such as 203.0.113.7, or none")
	}
	return nil
}

// addSavedPublicIP adds the machine's public address to its saved settings. NAT translates the public address only to
// the machine's saved address, so it is left out if --address selects another of the machine's addresses.
func addSavedPublicIP(c *cobra.Command, saved joinclient.Settings) {
	if c.Flags().Lookup(PublicIPFlag) == nil {
		return
	}
	if f := c.Flags().Lookup("address"); f != nil && f.Changed && !saved.HasLostAddress() {
		if given, err := netip.ParseAddr(f.Value.String()); err == nil && given != saved.Address() {
			return
		}
	}
	switch ip, err := MachineDir(c).PublicIP(); {
	case err != nil:
		flagLogger(c).Warn("this machine's saved addresses cannot be read; continuing without them", "err", err)
	case ip.IsValid():
		saved[PublicIPFlag] = []string{ip.String()}
	}
}
