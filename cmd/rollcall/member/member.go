// Package member implements the commands that run on upstream machines: upstream, run, register, agent, stop, replace
// and doctor. It also defines the flags shared by all members of the gossip pool. Both binaries import it.
package member

import "github.com/spf13/cobra"

// Commands returns the commands of this package.
func Commands() []*cobra.Command {
	return []*cobra.Command{
		newUpstream(), newRun(), newRegister(), newAgent(), newStop(), newReplace(), newDoctor(),
	}
}
