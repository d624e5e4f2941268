// Package setup implements the commands that create keys and certificates (keygen, certs) and the commands with which a
// machine joins or leaves a fleet. Both binaries import it.
package setup

import "github.com/spf13/cobra"

// Commands returns the commands of this package.
func Commands() []*cobra.Command {
	return []*cobra.Command{newKeygen(), newCerts(), newJoin(), newLeave()}
}
