// Command rollcall is the command-line interface. It runs alongside each upstream and queries EDS servers. For commands
// that only rollcall-eds implements, it executes that binary.
//
// Each command has one file, which turns flags into Options and calls Run. Package member has the commands that join
// the gossip pool, package operator those that call an EDS server's API, package setup those that create credentials,
// and package cli the shared code.
//
// There are two binaries because Go initialises every linked package. gRPC and Envoy's API types add 20 MB to the file,
// and would account for most of the memory and startup time of the rollcall process alongside each upstream. The types
// cannot be registered lazily, because generated code registers them. rollcall-eds contains every command, but has only
// the help of init. Each command is defined once, either in a package that both binaries import or in cmd/rollcall-eds.
package main

import (
	"fmt"
	"os"
	"runtime"
	"slices"

	"github.com/spf13/cobra"

	"github.com/rollcall-fleet/rollcall/cmd/internal/provision"
	"github.com/rollcall-fleet/rollcall/cmd/rollcall/cli"
	"github.com/rollcall-fleet/rollcall/cmd/rollcall/member"
	"github.com/rollcall-fleet/rollcall/cmd/rollcall/operator"
	"github.com/rollcall-fleet/rollcall/cmd/rollcall/setup"
)

// init keeps main on the initial thread until it is known which binary implements the command. Linux stores
// PR_SET_PDEATHSIG per thread, so a process that should die with its parent (as the demo's processes should) would lose
// that setting if another thread called exec.
func init() { runtime.LockOSThread() }

func main() {
	root := newRoot()
	// This must precede installing signal handlers, or a signal caught here would never reach the other binary.
	if name := edsCommandName(root, os.Args[1:]); name != "" {
		fmt.Fprintln(os.Stderr, "rollcall:", execEDSBinary(name))
		os.Exit(cli.ExitFailed)
	}
	runtime.UnlockOSThread()
	os.Exit(cli.Execute(root))
}

func newRoot() *cobra.Command {
	commands := slices.Concat(member.Commands(), operator.Commands(), setup.Commands(operator.CertsCommands()...))
	commands = append(commands, setup.NewInit(provision.Run))
	for name := range cli.EDSCommands {
		commands = append(commands, placeholderCommand(name))
	}
	return cli.Root(commands...)
}

// placeholderCommand returns an entry that makes a rollcall-eds command appear in this binary's help.
func placeholderCommand(name string) *cobra.Command {
	return &cobra.Command{Use: name, Short: cli.EDSCommands[name], Run: func(*cobra.Command, []string) {}}
}
