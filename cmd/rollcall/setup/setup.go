// Package setup implements the commands that create keys and certificates (keygen, certs) and the commands with which a
// machine joins or leaves a fleet. Both binaries import it.
package setup

import "github.com/spf13/cobra"

// Commands returns the commands of this package. certsCommands become further subcommands of `rollcall certs`.
func Commands(certsCommands ...*cobra.Command) []*cobra.Command {
	return []*cobra.Command{newKeygen(), newCerts(certsCommands), newJoin(), newLeave()}
}
