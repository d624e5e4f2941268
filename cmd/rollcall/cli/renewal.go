package cli

import (
	"context"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/rollcall-fleet/rollcall/internal/joinclient"
	"github.com/rollcall-fleet/rollcall/internal/sys/localaddr"
	"github.com/rollcall-fleet/rollcall/internal/sys/systemd"
)

// startupRenewalTimeout is how long a long-running command waits for a renewal before it starts without one.
const startupRenewalTimeout = 3 * time.Second

// prepareMachine brings the machine directory up to date before c runs, and warns if it cannot be used.
func prepareMachine(c *cobra.Command) error {
	if err := joinFromEnvironment(c); err != nil {
		return err
	}
	switch {
	case isLongRunning(c):
		warnAboutMachineDir(c)
		renewBeforeStart(c)
		return requireSavedAddress(c)
	case c.Flags().Lookup("server") != nil && c.Flags().Lookup("cert") != nil: // The command calls the API.
		warnAboutMachineDir(c)
		renewIfStale(c)
		trustFleetServers(c)
	case slices.ContainsFunc(machineFlagGroups, func(group []string) bool { return c.Flags().Lookup(group[0]) != nil }):
		warnAboutMachineDir(c)
	}
	return nil
}

// isLongRunning reports whether c will run until it is stopped: it has the LongRunning annotation, and --check is not
// set.
func isLongRunning(c *cobra.Command) bool {
	return c.Annotations["service"] != "" && flagValue(c, checkFlag) != "true"
}

// warnAboutMachineDir warns if the machine directory cannot be read or renewed.
func warnAboutMachineDir(c *cobra.Command) {
	dir := MachineDir(c)
	if err := dir.CheckReadable(); err != nil {
		warnUnreadable(c, err)
		return
	}
	if err := dir.CheckRenewable(); err != nil {
		flagLogger(c).Warn("the machine directory is read-only, so this process cannot renew its keys and certificate",
			"err", err, "do", "make it writable, or have its owner run `rollcall join` every minute")
	}
	if !isLongRunning(c) {
		return
	}
	WarnIfSystemDirIsUnreadable(c)
	if err := dir.CheckExpiry(); err != nil {
		flagLogger(c).Warn("this machine cannot authenticate to the EDS servers", "err", err)
	}
}

// WarnIfSystemDirIsUnreadable warns if c runs with the default servers only because its user cannot read the
// system-wide machine directory. That directory can exist although the machine is in no fleet, so a short-lived
// command calls this only after it has failed.
func WarnIfSystemDirIsUnreadable(c *cobra.Command) {
	dir := MachineDir(c)
	isGiven := func(group []string) bool { return c.Flags().Changed(group[0]) }
	if flagValue(c, joinedFlag) != "" || dir.Joined() || dir.IsSystem() {
		return
	}
	if c.Name() == "eds" || slices.ContainsFunc(machineFlagGroups, isGiven) {
		return
	}
	if err := joinclient.CheckSystemReadable(); err != nil {
		warnUnreadable(c, err)
	}
}

func warnUnreadable(c *cobra.Command, err error) {
	dir := MachineDir(c)
	// Find skips the system-wide directory if it cannot be read, so the error is about that one unless dir has its own.
	isSystemDir := dir.IsSystem() || dir.CheckReadable() == nil
	flagLogger(c).Warn("the machine directory cannot be read; continuing as if this machine had not joined",
		"err", err, "do", accessAdvice(isSystemDir, systemd.IsInUnit()))
}

// accessAdvice says how a process gets access to a machine directory. The system-wide one belongs to the group rollcall.
func accessAdvice(isSystemDir, isInUnit bool) string {
	switch {
	case isSystemDir && isInUnit:
		return "add SupplementaryGroups=rollcall to the unit's [Service] section, or pass --joined none"
	case isSystemDir:
		return "run the command with sudo or as a member of the group rollcall, or pass --joined none"
	default:
		return "run the command as the user who joined, or pass --joined none"
	}
}

// renewBeforeStart renews the machine before a long-running command starts, if it has not been renewed lately or has
// lost its address. The command would otherwise start with a gossip key that was removed while the machine was off, or
// fail to listen.
func renewBeforeStart(c *cobra.Command) {
	dir := MachineDir(c)
	settings, err := dir.Settings()
	if err != nil || !dir.Joined() || dir.CheckExpiry() != nil {
		return // These have been reported already.
	}
	// Only a command that uses the saved address may replace it. Otherwise a container that shares its host's directory
	// would overwrite the host's address, which it cannot see.
	needsAddress := usesLostAddress(c, settings)
	// An EDS server needs no renewal, because it fetches the gossip keys itself. It would also contact itself first,
	// and it is not running yet.
	if !needsAddress && (c.Name() == "eds" || !dir.MayHaveOldKeys()) {
		return
	}
	ctx, cancel := context.WithTimeout(c.Context(), startupRenewalTimeout)
	defer cancel()
	log := flagLogger(c)
	r, err := dir.RenewWith(ctx, joinclient.RenewOptions{ReplaceLostAddress: needsAddress})
	switch {
	case needsAddress && (err != nil || r.HasLostAddress):
		advice := "run `rollcall join --address ADDRESS`"
		if c.Name() == "eds" {
			advice = "pass --ip with the new address"
		}
		log.Warn("this machine no longer has its saved address", "address", settings.Address(), "do", advice)
	case err != nil:
		log.Warn("cannot renew this machine's keys and certificates; starting with the saved ones", "err", err)
	case r.PreviousAddress.IsValid():
		log.Info("this machine has a new address", "address", r.Address, "previous", r.PreviousAddress)
	}
	FromMachine(c)
}

// usesLostAddress reports whether c takes its address from the saved settings, although the machine lacks it.
func usesLostAddress(c *cobra.Command, settings joinclient.Settings) bool {
	return settings.HasLostAddress() && slices.ContainsFunc([]string{"address", "ip"}, func(name string) bool {
		return flagValue(c, name) == settings.Address().String() && !c.Flags().Changed(name)
	})
}

// requireSavedAddress fails an agent or upstream that could bind its missing address only because of rollcall init's kernel
// setting. Such a member decides at startup whether its address has changed, is local or is behind NAT. It must therefore
// fail, as it does without the setting, so that its supervisor starts it again.
func requireSavedAddress(c *cobra.Command) error {
	text, _ := os.ReadFile(localaddr.NonlocalBindFile) // Most machines have no such file.
	isSetByInit := strings.Contains(string(text), "ip_nonlocal_bind=1")
	if !isSetByInit || c.Name() == "eds" || c.Flags().Changed("gossip") {
		return nil
	}
	settings, _ := MachineDir(c).Settings() // FromMachine has reported any error.
	if usesLostAddress(c, settings) {
		return fmt.Errorf("cannot start without the address %s, which this machine does not have: try again when it "+
			"does, or run `rollcall join --address ADDRESS`", settings.Address())
	}
	return nil
}

// renewIfStale renews the machine's saved settings and certificate once a day, when a short-lived command calls an EDS
// server. An operator's machine has no long-running process to do that. It also finds the machine's own EDS server after
// both have moved to a new address.
func renewIfStale(c *cobra.Command) {
	dir := MachineDir(c)
	if !dir.Joined() {
		return
	}
	settings, _ := dir.Settings() // FromMachine has reported any error.
	hasMoved := settings.Role() == joinclient.EDS && settings.HasLostAddress() && dir.IsWritable()
	if !hasMoved && !dir.IsStale() {
		return
	}
	ctx, cancel := context.WithTimeout(c.Context(), joinclient.QuickRenewalTimeout)
	defer cancel()
	// On failure, the command's own request reports what is wrong.
	if _, err := dir.RenewWith(ctx, joinclient.RenewOptions{ReplaceLostAddress: hasMoved}); err == nil {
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
