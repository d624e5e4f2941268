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

// joinedFlag names the folder of a machine that has joined.
const joinedFlag = "joined"

func addJoined(fs *pflag.FlagSet) {
	fs.String(joinedFlag, "", "folder that rollcall join has written, from which come flags that are not given, or none (default /etc/rollcall/machine, or your own)")
	TakesPath(fs, joinedFlag)
	_ = fs.SetAnnotation(joinedFlag, cobra.BashCompSubdirsInDir, []string{}) // fails for an unknown flag alone
}

// Machine returns the folder of this machine for c.
func Machine(c *cobra.Command) joinclient.Folder {
	f := c.Flag(joinedFlag)
	if f == nil {
		return ""
	}
	return joinclient.Find(f.Value.String())
}

// machineGroups are the settings of the folder that belong together, by the names of flags. The first is one that each command of the
// kind has.
var machineGroups = [][]string{
	{"join", fleetFlag, "gossip-key-file", "eds-pub", "ip", "address"}, // the pool
	{"server", "token-file", "ca", "cert", "key"},                      // the API
	{"eds", "tls-ca", "tls-cert", "tls-key"},                           // discovery
}

// FromMachine sets flags that have not been given to what the machine has of its fleet. They do not count as given.
//
// A group of settings counts as a whole: none of it is used once the command is given another value for one of them, so that no key or
// certificate of the fleet gets to where it does not belong. Servers that the machine knows are no other value.
func FromMachine(c *cobra.Command) {
	folder := Machine(c)
	if !folder.Joined() {
		return
	}
	has, err := folder.Settings()
	if err != nil {
		loggerOf(c).Warn("what this machine has of its fleet cannot be read; continuing as if it had not joined", "err", err,
			"do", "join again after `rollcall leave`, or become a member of the group rollcall")
		return
	}
	if c.Name() == "eds" {
		if has.Role() != joinclient.EDS {
			return // it is the user's own
		}
		delete(has, "eds-pub")         // it has the private key
		delete(has, "gossip-key-file") // the one in its --data-dir is its own, and may be ahead
	}
	if api := c.Flags().Lookup("api"); api != nil && api.Value.String() == "rest" {
		has["eds"] = has.APIs()
	}
	for _, group := range machineGroups {
		differ := func(name string) bool { return differs(c.Flags().Lookup(name), has[name]) }
		if len(has[group[0]]) == 0 || c.Flags().Lookup(group[0]) == nil || slices.ContainsFunc(group, differ) {
			continue
		}
		for _, name := range group {
			take(c.Flags().Lookup(name), has[name])
		}
	}
}

// differs reports whether a flag was given a value that is none of the machine's.
func differs(f *pflag.Flag, has []string) bool {
	if f == nil || !f.Changed || f.Name == "address" { // a machine may have several
		return false
	}
	servers, ok := f.Value.(pflag.SliceValue)
	if !ok {
		return !slices.Contains(has, f.Value.String())
	}
	return slices.ContainsFunc(servers.GetSlice(), func(given string) bool {
		return strings.HasPrefix(given, "http://") || !slices.ContainsFunc(has, func(known string) bool { return userinput.Host(known) == userinput.Host(given) })
	})
}

// take sets a flag that was not given. One of the same name and another kind keeps its default, such as the ip:port of rollcall register.
func take(f *pflag.Flag, values []string) {
	if f == nil || f.Changed || len(values) == 0 {
		return
	}
	if list, ok := f.Value.(pflag.SliceValue); ok {
		_ = list.Replace(values) // never fails for texts
		return
	}
	_ = f.Value.Set(values[0])
}

// invitation is the variable with HOST/TOKEN, by which the first command that runs for long joins.
const invitation = "ROLLCALL_INVITATION"

// accept joins by the invitation in the environment, if c is to run for long and the machine has not joined.
func accept(c *cobra.Command) error {
	text, _ := userinput.Unquote(strings.TrimSpace(os.Getenv(invitation)))
	_ = os.Unsetenv(invitation) // it is a secret, which no program that this one starts is to have
	folder := Machine(c)
	if text == "" || !runs(c) || folder == "" || folder.Joined() {
		return nil
	}
	i := strings.LastIndex(text, "/")
	if i < 0 {
		return Usage(errors.New(invitation + ": want HOST/TOKEN, such as 10.0.0.5/rollcall_join_…"))
	}
	r, err := folder.Join(c.Context(), joinclient.Options{Server: text[:i], Token: text[i+1:]})
	if err != nil {
		return fmt.Errorf("%s: %w", invitation, err)
	}
	log := loggerOf(c)
	log.Info("this machine has joined", "fleet", r.Fleet, "name", r.Name, "role", r.Role, "address", r.Address, "folder", folder)
	if r.Unreached != "" && r.Role.Member() {
		log.Warn("the EDS server does not reach this machine", "server", r.Server, "reason", r.Unreached, "do", "open the ports of gossip and of the programs here")
	}
	if r.ClockWrong() {
		log.Warn("the clock of this machine differs from that of the EDS server", "ahead", r.Ahead.Round(time.Second), "do", "set it: certificates may be refused")
	}
	FromMachine(c)
	return nil
}

// runs reports whether c runs until it is stopped.
func runs(c *cobra.Command) bool {
	check := c.Flags().Lookup(checkFlag)
	return c.Annotations["service"] != "" && (check == nil || check.Value.String() != "true")
}

const refreshWithin = 2 * time.Second

// refresh renews once a day what a person's machine has. It is for commands that ask an EDS server.
func refresh(c *cobra.Command) {
	folder := Machine(c)
	if runs(c) || c.Flags().Lookup("server") == nil || !folder.Stale() {
		return
	}
	ctx, cancel := context.WithTimeout(c.Context(), refreshWithin)
	defer cancel()
	if _, err := folder.Renew(ctx); err == nil { // else what c does next says what is wrong
		FromMachine(c)
	}
}

// keepMachine has commands that run for long renew what the machine has, as long as they run.
func keepMachine(c *cobra.Command) {
	if run := c.RunE; run != nil && c.Annotations["service"] != "" {
		c.RunE = func(c *cobra.Command, args []string) error {
			if runs(c) {
				defer Machine(c).Keep(loggerOf(c))()
			}
			return run(c, args)
		}
	}
	for _, sub := range c.Commands() {
		keepMachine(sub)
	}
}
