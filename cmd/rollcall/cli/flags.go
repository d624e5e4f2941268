package cli

import (
	"errors"
	"fmt"
	"net/netip"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/rollcall-fleet/rollcall/internal/config/userinput"
)

// addrPort is a flag for ip:port.
type addrPort struct{ v *netip.AddrPort }

func (a addrPort) Set(s string) error {
	v, err := netip.ParseAddrPort(s)
	if err != nil {
		if strings.HasPrefix(s, ":") {
			return errors.New("want ip:port, such as 127.0.0.1:8080, or 0.0.0.0:8080 for all addresses of this machine")
		}
		return errors.New("want ip:port, such as 127.0.0.1:8080")
	}
	*a.v = v
	return nil
}

func (a addrPort) Type() string { return "ip:port" }
func (a addrPort) String() string {
	if a.v == nil || !a.v.IsValid() {
		return ""
	}
	return a.v.String()
}

// ipAddr is a flag for an IP address.
type ipAddr struct{ v *netip.Addr }

func (a ipAddr) Set(s string) error {
	v, err := netip.ParseAddr(s)
	if err != nil {
		return errors.New("want an IP address, such as 127.0.0.1")
	}
	*a.v = v
	return nil
}

func (a ipAddr) Type() string { return "ip" }
func (a ipAddr) String() string {
	if a.v == nil || !a.v.IsValid() {
		return ""
	}
	return a.v.String()
}

// choice is a flag that takes one of several words.
type choice struct {
	v  *string
	of []string
}

func (c choice) Set(s string) error {
	if !slices.Contains(c.of, s) {
		return fmt.Errorf("want one of %s", strings.Join(c.of, ", "))
	}
	*c.v = s
	return nil
}

func (c choice) Type() string { return "string" }
func (c choice) String() string {
	if c.v == nil {
		return ""
	}
	return *c.v
}

// ChoiceVar adds a flag that takes one of several words.
func ChoiceVar(fs *pflag.FlagSet, v *string, name, def, usage string, of ...string) {
	*v = def
	fs.Var(choice{v, of}, name, usage)
}

// AddrPortVar adds a flag that takes ip:port; def is "" for none.
func AddrPortVar(fs *pflag.FlagSet, v *netip.AddrPort, name, def, usage string) {
	if def != "" {
		*v = netip.MustParseAddrPort(def)
	}
	fs.Var(addrPort{v}, name, usage)
}

// listener is an address at which other machines may be meant to connect: :443 is port 443 at all of IPv4.
type listener struct{ addrPort }

func (l listener) Set(s string) error {
	if strings.HasPrefix(s, ":") {
		s = "0.0.0.0" + s
	}
	return l.addrPort.Set(s)
}

// ListenerVar is AddrPortVar for a port that is for everybody.
func ListenerVar(fs *pflag.FlagSet, v *netip.AddrPort, name, def, usage string) {
	AddrPortVar(fs, v, name, def, usage)
	fs.Lookup(name).Value = listener{addrPort{v}}
}

// ShutdownTimeoutVar adds the flag that limits the last step of a stop.
func ShutdownTimeoutVar(fs *pflag.FlagSet, v *time.Duration, def time.Duration, usage string) {
	*v = def
	fs.Var(positive{v}, "shutdown-timeout", usage)
}

// positive is a flag for a duration above 0.
type positive struct{ v *time.Duration }

func (p positive) Set(s string) error {
	d, err := userinput.Duration(s)
	if err != nil || d <= 0 {
		return errors.New("want a duration above 0, such as 500ms or 10s")
	}
	*p.v = d
	return nil
}

func (p positive) Type() string { return "timeout" }
func (p positive) String() string {
	if p.v == nil {
		return ""
	}
	return p.v.String()
}

// former is a flag under its former name; of is the present name, which wins if both are given.
type former struct {
	positive
	fs *pflag.FlagSet
	of string
}

func (f former) Set(s string) error {
	if f.fs.Changed(f.of) {
		return nil
	}
	if err := f.positive.Set(s); err != nil {
		return err
	}
	f.fs.Lookup(f.of).Changed = true
	return nil
}

// Required returns a usage error that names the first flag that was not given. Under rollcall run the
// program's own service and address are the default, for a second port or name of the same program.
func Required(c *cobra.Command, names ...string) error {
	for _, name := range names {
		if c.Flags().Changed(name) {
			continue
		}
		value := ofProgram(os.Getenv, name)
		if value == "" || c.Flags().Set(name, value) != nil {
			return Usage(fmt.Errorf("--%s is missing", name))
		}
		loggerOf(c).Info("flag not given: it is that of the program under rollcall run", "flag", "--"+name, "value", value)
	}
	return nil
}

// IPVar adds a flag that takes an IP address.
func IPVar(fs *pflag.FlagSet, v *netip.Addr, name, usage string) { fs.Var(ipAddr{v}, name, usage) }

// FormerVar adds a flag under its former name; of is the present name, which wins if both are
// given.
func FormerVar(fs *pflag.FlagSet, v *time.Duration, name, of, usage string) {
	fs.Var(former{positive{v}, fs, of}, name, usage)
}

// networks is a flag for networks.
type networks struct{ v *[]netip.Prefix }

// Set takes several, since a variable cannot be repeated.
func (p networks) Set(s string) error {
	for _, text := range userinput.List(s) {
		v, err := netip.ParsePrefix(text)
		if err != nil {
			ip, err := netip.ParseAddr(text)
			if err != nil {
				return errors.New("want a network, such as 10.0.0.0/8")
			}
			v = netip.PrefixFrom(ip, ip.BitLen())
		}
		*p.v = append(*p.v, v)
	}
	return nil
}

func (p networks) Type() string { return "cidr" }
func (p networks) String() string {
	if p.v == nil || len(*p.v) == 0 {
		return ""
	}
	return fmt.Sprint(*p.v)
}

// NetworksVar adds a flag that takes a network, and may be repeated.
func NetworksVar(fs *pflag.FlagSet, v *[]netip.Prefix, name, usage string) {
	fs.Var(networks{v}, name, usage)
}

const checkFlag = "check"

// CheckVar adds the flag with which a command says what would be refused; see [WouldStart].
func CheckVar(fs *pflag.FlagSet, check *bool) {
	fs.BoolVar(check, checkFlag, false, "say what would be refused of the flags, the file of --config and the files that they name, and start nothing")
}

// WouldStart says that nothing would be refused.
func WouldStart(c *cobra.Command) error {
	_, err := fmt.Fprintf(c.OutOrStdout(), "ok: %s would start\n", c.CommandPath())
	return err
}
