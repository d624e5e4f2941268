package member

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/netip"
	"strings"

	"github.com/spf13/cobra"

	"github.com/rollcall-fleet/rollcall/cmd/rollcall/cli"
	"github.com/rollcall-fleet/rollcall/internal/denial"
	"github.com/rollcall-fleet/rollcall/internal/joinclient"
)

// The endpoint with which `rollcall doctor` tests a machine. No application uses the port of the discard protocol.
const (
	machineTrialService = "rollcall-doctor"
	machineTrialPort    = 9
)

// diagnoseMachine implements `rollcall doctor` without a service. It checks what all of the machine's processes depend on.
// address is the machine's IP address, or "" for loopback.
func diagnoseMachine(c *cobra.Command, flags *programFlags, address string) error {
	ctx, out := c.Context(), c.OutOrStdout()
	role, err := checkMachineDir(ctx, out, cli.MachineDir(c))
	if err != nil {
		return cli.ExitError{Code: cli.ExitProblem, Cause: err}
	}
	if role == "" || role.HasGossipKeys() {
		ip, err := netip.ParseAddr(cmp.Or(address, "127.0.0.1"))
		if err != nil {
			return cli.Usage(errors.New("--service is missing: add it, or leave out --address to check only the machine"))
		}
		flags.service.Name = machineTrialService
		e, stop, err := flags.endpoint(ctx, netip.AddrPortFrom(ip, machineTrialPort))
		if err != nil {
			return err
		}
		defer stop()
		s, err := diagnoseRegistration(ctx, out, e, nil, nil)
		switch {
		case denial.KindOf(s.Refused) == denial.Unlisted:
			printRow(out, "", "that is expected, because every service in this fleet needs a key")
		case err != nil && !s.Joined:
			printRow(out, "", "check that one runs at "+strings.Join(flags.pool.Join, " or "))
			return err
		case err != nil:
			return err
		}
	}
	_, err = fmt.Fprintln(out, "nothing is wrong with this machine; to check an application, add its flags or its --config file")
	return err
}

// checkMachineDir prints whether the machine has joined a fleet, and whether the API of each EDS server responds. It returns
// the machine's role, which is "" if it has not joined.
func checkMachineDir(ctx context.Context, out io.Writer, dir joinclient.Dir) (joinclient.Role, error) {
	unreadable := dir.CheckReadable()
	if unreadable == nil && !dir.Joined() {
		unreadable = joinclient.CheckSystemReadable()
	}
	if unreadable != nil {
		return "", fmt.Errorf("this user cannot read the machine directory, so run the command with sudo: %w", unreadable)
	}
	if !dir.Joined() {
		printRow(out, "machine", "has run neither rollcall init nor rollcall join")
		return "", nil
	}
	settings, err := dir.Settings()
	if err != nil {
		return "", fmt.Errorf("read the machine's settings: %w", err)
	}
	printRow(out, "machine", fmt.Sprintf("has joined as %s, with the role %s", settings.Name(), settings.Role()))
	problems := []error{dir.CheckExpiry()}
	if settings.HasLostAddress() {
		problems = append(problems, fmt.Errorf("this machine no longer has the address %s: run `rollcall join --address ADDRESS`",
			settings.Address()))
	}
	for _, server := range settings.APIs() {
		_, err := dir.Identify(ctx, server)
		printRow(out, "API", server+ifElse(err == nil, " responds", " does not respond"))
		if err != nil {
			problems = append(problems, fmt.Errorf("check that the EDS server at %s runs, and that no firewall blocks it: %w", server, err))
		}
	}
	return settings.Role(), errors.Join(problems...)
}
