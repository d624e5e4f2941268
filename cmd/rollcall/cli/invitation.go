package cli

import (
	"errors"
	"fmt"
	"net/netip"
	"os"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/rollcall-fleet/rollcall/internal/config/userinput"
	"github.com/rollcall-fleet/rollcall/internal/joinclient"
)

// invitationEnv is the environment variable that holds HOST/TOKEN. The first long-running command uses it to join the
// fleet.
const invitationEnv = "ROLLCALL_INVITATION"

// joinFromEnvironment joins the fleet with the invitation in the environment, if c is a long-running command, and the
// machine has not joined yet or its certificate has expired.
func joinFromEnvironment(c *cobra.Command) error {
	text, _ := userinput.Unquote(strings.TrimSpace(os.Getenv(invitationEnv)))
	_ = os.Unsetenv(invitationEnv) // The token is a secret that child processes must not inherit.
	dir := MachineDir(c)
	if text == "" || !isLongRunning(c) {
		return nil
	}
	if dir == "" || !dir.CanJoin() {
		return nil
	}
	isExpired := dir.Joined() // A machine that has joined can join again only if its certificate has expired.
	err := redeemInvitation(c, text)
	switch {
	case err == nil, errors.Is(err, joinclient.ErrJoined): // Another process may have joined in the meantime.
		FromMachine(c) // Fill in the flags from what the join has saved.
		return nil
	case isExpired:
		// The variable may still hold the invitation of the first join, which is no longer valid. The command can run
		// anyway, because gossip works without a certificate.
		flagLogger(c).Warn("the invitation cannot replace this machine's expired certificate", "err", err)
		return nil
	default:
		return err
	}
}

// redeemInvitation joins with text, which is HOST/TOKEN, and logs the result.
func redeemInvitation(c *cobra.Command, text string) error {
	i := strings.LastIndex(text, "/")
	if i < 0 {
		return Usage(errors.New(invitationEnv + ": want HOST/TOKEN, such as 10.0.0.5/rollcall_join_…"))
	}
	dir, o := MachineDir(c), joinclient.Options{Server: text[:i], Token: text[i+1:]}
	// A flag that is absent or empty does not parse, which leaves the zero value.
	gossip, _ := netip.ParseAddrPort(flagValue(c, "gossip"))
	o.GossipPort = gossip.Port()
	o.PublicIP, _ = netip.ParseAddr(flagValue(c, PublicIPFlag))
	r, err := dir.Join(c.Context(), o)
	if err != nil {
		return fmt.Errorf("%s: %w", invitationEnv, err)
	}
	log := flagLogger(c)
	log.Info("this machine has joined",
		"fleet", r.Fleet, "name", r.Name, "role", r.Role, "address", r.Address, "folder", dir)
	if r.UnreachableReason != "" && r.Role.HasGossipKeys() && c.Flags().Lookup("gossip") != nil {
		log.Warn("the EDS server cannot reach this machine", "server", r.Server,
			"reason", r.UnreachableReason, "do", "open the gossip port and the applications' ports on this machine")
	}
	if r.HasClockSkew() {
		log.Warn("the clock of this machine differs from that of the EDS server",
			"ahead", r.ClockSkew.Round(time.Second), "do", "correct the clock, or certificates may be rejected")
	}
	return nil
}

// flagValue returns the value of a flag, or "" if c has no such flag.
func flagValue(c *cobra.Command, name string) string {
	if f := c.Flags().Lookup(name); f != nil {
		return f.Value.String()
	}
	return ""
}
