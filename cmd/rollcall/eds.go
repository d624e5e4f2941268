package main

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"syscall"

	"github.com/spf13/cobra"

	"github.com/rollcall-fleet/rollcall/cmd/rollcall/cli"
)

// edsBinary is the name of the larger binary, which contains every command.
const edsBinary = "rollcall-eds"

// edsCommandName returns the name of the rollcall-eds command that args run, complete or request help for. It returns
// "" if this binary implements the command itself.
func edsCommandName(root *cobra.Command, args []string) string {
	helpAndCompletion := []string{"help", cobra.ShellCompRequestCmd, cobra.ShellCompNoDescRequestCmd}
	if len(args) > 0 && slices.Contains(helpAndCompletion, args[0]) {
		args = args[1:]
	}
	c, _, err := root.Find(args)
	if err != nil || cli.EDSCommands[c.Name()] == "" {
		return ""
	}
	return c.Name()
}

// execEDSBinary replaces this process with rollcall-eds, passing the same arguments. It returns only on failure.
func execEDSBinary(command string) error {
	path, err := findEDSBinary()
	if err != nil {
		return fmt.Errorf("the %s command needs the binary %s, which is neither next to this one nor on the PATH: "+
			"put both in the same directory, as make install does in a checkout",
			command, edsBinary)
	}
	if err = syscall.Exec(path, os.Args, os.Environ()); err != nil { // #nosec G204 G702 -- it is installed with this binary
		err = fmt.Errorf("execute %s: %w", path, err)
	}
	return err
}

// findEDSBinary returns the path of rollcall-eds. It prefers the directory of this binary to PATH, because the copy
// there has the same version.
func findEDSBinary() (string, error) {
	if self, err := os.Executable(); err == nil {
		if path, err := exec.LookPath(filepath.Join(filepath.Dir(self), edsBinary)); err == nil {
			return path, nil
		}
	}
	return exec.LookPath(edsBinary)
}
