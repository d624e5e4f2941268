package systemd

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"slices"
	"strings"
)

// Services returns the services that match one of the patterns, by name: globs as systemctl takes
// them, which match what runs or has failed.
func Services(ctx context.Context, patterns ...string) ([]string, error) {
	args := []string{"list-units", "--type=service", "--full", "--plain", "--no-legend", "--"}
	for _, p := range patterns {
		if !strings.ContainsAny(p, "*?[") && !strings.HasSuffix(p, ".service") {
			p += ".service" // as other commands of systemctl do
		}
		args = append(args, p)
	}
	said, err := systemctl(ctx, args...)
	var names []string
	for line := range strings.Lines(said) {
		name, _, _ := strings.Cut(line, " ")
		names = append(names, name)
	}
	slices.Sort(names)
	return names, err
}

// Restart returns once a unit has started again. A unit that says [Late] has not.
func Restart(ctx context.Context, unit string) error {
	if _, err := systemctl(ctx, "restart", "--", unit); err != nil {
		return err
	}
	errno, err := systemctl(ctx, "show", "--value", "-p", "StatusErrno", "--", unit)
	if err != nil || errno == "0" {
		return err
	}
	status, err := systemctl(ctx, "show", "--value", "-p", "StatusText", "--", unit)
	return errors.Join(err, fmt.Errorf("it runs, but does not serve yet: %s", status))
}

// systemctl is the program and not its D-Bus interface, so that all that people have set up for it
// counts, and messages are those that they know.
func systemctl(ctx context.Context, args ...string) (string, error) {
	out, err := exec.CommandContext(ctx, "systemctl", args...).Output() // #nosec G204 -- the units are an operator's
	if exit, ok := errors.AsType[*exec.ExitError](err); ok && len(exit.Stderr) > 0 {
		err = errors.New(strings.Join(strings.Fields(string(exit.Stderr)), " "))
	}
	return strings.TrimSpace(string(out)), err
}

// Enable starts a unit, at each boot too.
func Enable(ctx context.Context, unit string) error {
	_, err := systemctl(ctx, "enable", "--quiet", "--now", "--", unit)
	return err
}

// Disable stops a unit, which no longer starts at boot.
func Disable(ctx context.Context, unit string) error {
	_, err := systemctl(ctx, "disable", "--quiet", "--now", "--", unit)
	return err
}
