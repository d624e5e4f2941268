package cli

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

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
	{"join", fleetFlag, "gossip-key-file", "eds-pub", "ip", "address"}, // The gossip pool.
	{"server", "token-file", "ca", "cert", "key"},                      // The HTTP API.
	{"eds", "tls-ca", "tls-cert", "tls-key"},                           // The xDS connection.
}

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
	if c.Name() == "eds" {
		if saved.Role() != joinclient.EDS {
			return // This EDS server is the user's own and not part of the joined fleet.
		}
		delete(saved, "eds-pub")         // The server has the private key.
		delete(saved, "gossip-key-file") // The server keeps its own keys in --data-dir, and they may be newer.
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

// differsFromSaved reports whether a flag was given a value that is not among the saved ones.
func differsFromSaved(f *pflag.Flag, saved []string) bool {
	if f == nil || !f.Changed || f.Name == "address" { // A machine may have several addresses.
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
		_ = list.Replace(values) // This never fails for strings.
		return
	}
	_ = f.Value.Set(values[0])
}

// invitationEnv is the environment variable that holds HOST/TOKEN. The first long-running command uses it to join the
// fleet.
const invitationEnv = "ROLLCALL_INVITATION"

// joinFromEnvironment joins the fleet with the invitation in the environment, if c is a long-running command and the
// machine has not joined yet.
func joinFromEnvironment(c *cobra.Command) error {
	text, _ := userinput.Unquote(strings.TrimSpace(os.Getenv(invitationEnv)))
	_ = os.Unsetenv(invitationEnv) // The token is a secret that child processes must not inherit.
	dir := MachineDir(c)
	if text == "" || !isLongRunning(c) || dir == "" || dir.Joined() {
		return nil
	}
	i := strings.LastIndex(text, "/")
	if i < 0 {
		return Usage(errors.New(invitationEnv + ": want HOST/TOKEN, such as 10.0.0.5/rollcall_join_…"))
	}
	r, err := dir.Join(c.Context(), joinclient.Options{Server: text[:i], Token: text[i+1:]})
	if err != nil {
		return fmt.Errorf("%s: %w", invitationEnv, err)
	}
	log := flagLogger(c)
	log.Info("this machine has joined",
		"fleet", r.Fleet, "name", r.Name, "role", r.Role, "address", r.Address, "folder", dir)
	if r.UnreachableReason != "" && r.Role.HasGossipKeys() {
		log.Warn("the EDS server cannot reach this machine", "server", r.Server,
			"reason", r.UnreachableReason, "do", "open the gossip port and the applications' ports on this machine")
	}
	if r.HasClockSkew() {
		log.Warn("the clock of this machine differs from that of the EDS server",
			"ahead", r.ClockSkew.Round(time.Second), "do", "correct the clock, or certificates may be rejected")
	}
	FromMachine(c)
	return nil
}

// isLongRunning reports whether c will run until it is stopped: it has the LongRunning annotation, and --check is not
// set.
func isLongRunning(c *cobra.Command) bool {
	check := c.Flags().Lookup(checkFlag)
	return c.Annotations["service"] != "" && (check == nil || check.Value.String() != "true")
}

const renewTimeout = 2 * time.Second

// renewIfStale renews the machine's saved settings and certificate once a day, when a short-lived command calls an EDS
// server. An operator's machine has no long-running process to do that.
func renewIfStale(c *cobra.Command) {
	dir := MachineDir(c)
	if isLongRunning(c) || c.Flags().Lookup("server") == nil || !dir.IsStale() {
		return
	}
	ctx, cancel := context.WithTimeout(c.Context(), renewTimeout)
	defer cancel()
	if _, err := dir.Renew(ctx); err == nil { // On failure, the command's own request reports what is wrong.
		FromMachine(c)
	}
}

// renewWhileRunning makes the long-running commands at and below c keep the machine's saved settings and certificate up
// to date while they run.
func renewWhileRunning(c *cobra.Command) {
	if run := c.RunE; run != nil && c.Annotations["service"] != "" {
		c.RunE = func(c *cobra.Command, args []string) error {
			if isLongRunning(c) {
				defer MachineDir(c).StartRenewing(flagLogger(c))()
			}
			return run(c, args)
		}
	}
	for _, sub := range c.Commands() {
		renewWhileRunning(sub)
	}
}
