package cli

import (
	"net/netip"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/rollcall-fleet/rollcall/internal/config/userinput"
	"github.com/rollcall-fleet/rollcall/internal/joinclient"
)

// joinedFlag is the flag that specifies the machine directory, in which rollcall join saves the fleet's addresses, keys
// and certificates.
const joinedFlag = "joined"

func addJoinedFlag(fs *pflag.FlagSet) {
	fs.String(joinedFlag, "", "directory written by rollcall join, which provides defaults for other flags, or none "+
		"(default /etc/rollcall/machine, or your user's own)")
	MarkPathFlag(fs, joinedFlag)
	_ = fs.SetAnnotation(joinedFlag, cobra.BashCompSubdirsInDir, []string{}) // This fails only for an unknown flag.
}

// MachineDir returns the machine directory that c uses.
func MachineDir(c *cobra.Command) joinclient.Dir {
	f := c.Flag(joinedFlag)
	if f == nil {
		return ""
	}
	return joinclient.Find(f.Value.String())
}

// machineFlagGroups lists the flags whose saved values belong together. A command uses a group only if it has the
// group's first flag.
var machineFlagGroups = [][]string{
	{"join", fleetFlag, "gossip-key-file", "eds-pub", "ip", "address", PublicIPFlag}, // The gossip pool.
	apiFlagGroup,
	{"eds", "tls-ca", "tls-cert", "tls-key"}, // The xDS connection.
}

// apiFlagGroup lists the flags for the HTTP API: first the servers, and then the credentials.
var apiFlagGroup = []string{"server", "token-file", "ca", "cert", "key"}

// FromMachine sets flags that were not given to the values in the machine directory, where `rollcall join` saved the
// fleet's addresses, keys and certificates. That is why commands on a joined machine need no flags. It does not mark
// the flags as changed.
//
// If any flag in one of machineFlagGroups was given a different value, the saved values of the whole group are ignored.
// For example, if --server points to another fleet, this machine's certificate is not sent there. Specifying a server
// that the machine already knows is not treated as a different value.
func FromMachine(c *cobra.Command) {
	dir := MachineDir(c)
	if !dir.Joined() {
		return
	}
	saved, err := dir.Settings()
	if err != nil {
		flagLogger(c).Warn("this machine's saved fleet settings cannot be read; continuing as if it had not joined",
			"err", err,
			"do", "join again after `rollcall leave`, or become a member of the group rollcall")
		return
	}
	applySavedLocation(c)
	addSavedPublicIP(c, saved)
	if c.Name() == "eds" {
		if saved.Role() != joinclient.EDS {
			return // This EDS server is the user's own and not part of the joined fleet.
		}
		delete(saved, "eds-pub")         // The server has the private key.
		delete(saved, "gossip-key-file") // The server keeps its own keys in --data-dir, and they may be newer.
		adoptNewIP(c, saved)
	}
	if api := c.Flags().Lookup("api"); api != nil && api.Value.String() == "rest" {
		saved["eds"] = saved.APIs() // REST discovery is served on the HTTP port, not the gRPC port.
	}
	for _, group := range machineFlagGroups {
		differ := func(name string) bool { return differsFromSaved(c.Flags().Lookup(name), saved[name]) }
		if len(saved[group[0]]) == 0 || c.Flags().Lookup(group[0]) == nil || slices.ContainsFunc(group, differ) {
			continue
		}
		for _, name := range group {
			setIfNotGiven(c.Flags().Lookup(name), saved[name])
		}
	}
}

// adoptNewIP changes the saved settings of an EDS server to the address in --ip, if one was given. A server that has
// moved is still in its fleet, so it keeps the fleet's name and the other servers as seeds. A loopback address is not
// adopted, because a server there could not reach those seeds.
func adoptNewIP(c *cobra.Command, saved joinclient.Settings) {
	f := c.Flags().Lookup("ip")
	if ip, err := netip.ParseAddr(f.Value.String()); err == nil && f.Changed && !ip.IsLoopback() {
		saved["ip"] = []string{f.Value.String()}
	}
}

// differsFromSaved reports whether a flag was given a value that is not among the saved ones.
func differsFromSaved(f *pflag.Flag, saved []string) bool {
	if f == nil || !f.Changed {
		return false
	}
	if f.Name == "address" || f.Name == PublicIPFlag { // A machine may have several addresses.
		return false
	}
	list, ok := f.Value.(pflag.SliceValue)
	if !ok {
		return !slices.Contains(saved, f.Value.String())
	}
	// The flag lists servers, which are compared by host only. An http:// URL cannot use the saved TLS credentials.
	return slices.ContainsFunc(list.GetSlice(), func(given string) bool {
		return strings.HasPrefix(given, "http://") || !slices.ContainsFunc(saved, func(known string) bool {
			return userinput.Host(known) == userinput.Host(given)
		})
	})
}

// setIfNotGiven sets f to values unless it was given. A flag with the same name but another type, such as the ip:port
// of rollcall register, fails to parse the value and keeps its default.
func setIfNotGiven(f *pflag.Flag, values []string) {
	if f == nil || f.Changed || len(values) == 0 {
		return
	}
	if list, ok := f.Value.(pflag.SliceValue); ok {
		_ = list.Replace(joinclient.Distinct(values)) // This never fails for strings.
		return
	}
	_ = f.Value.Set(values[0])
}
