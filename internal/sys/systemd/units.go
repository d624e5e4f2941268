package systemd

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"slices"
	"strings"
)

// Services returns the sorted names of the running or failed services that match any of the patterns, which are
// systemctl globs.
func Services(ctx context.Context, patterns ...string) ([]string, error) {
	args := []string{"list-units", "--type=service", "--full", "--plain", "--no-legend", "--"}
	for _, p := range patterns {
		if !strings.ContainsAny(p, "*?[") && !strings.HasSuffix(p, ".service") {
			p += ".service" // Other systemctl commands add this suffix too.
		}
		args = append(args, p)
	}
	output, err := systemctl(ctx, args...)
	var names []string
	for line := range strings.Lines(output) {
		name, _, _ := strings.Cut(line, " ")
		names = append(names, name)
	}
	slices.Sort(names)
	return names, err
}

// Restart restarts a unit and waits until it has started. It returns an error if the unit reports [NotServing].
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

// systemctl runs the command instead of using D-Bus, so that the operator's setup for it applies and the error messages
// are familiar.
func systemctl(ctx context.Context, args ...string) (string, error) {
	out, err := exec.CommandContext(ctx, "systemctl", args...).Output() // #nosec G204 -- the units are an operator's
	if exit, ok := errors.AsType[*exec.ExitError](err); ok && len(exit.Stderr) > 0 {
		err = errors.New(strings.Join(strings.Fields(string(exit.Stderr)), " "))
	}
	return strings.TrimSpace(string(out)), err
}

// Enable starts a unit now and at every boot.
func Enable(ctx context.Context, unit string) error {
	_, err := systemctl(ctx, "enable", "--quiet", "--now", "--", unit)
	return err
}

// Disable stops a unit and no longer starts it at boot.
func Disable(ctx context.Context, unit string) error {
	_, err := systemctl(ctx, "disable", "--quiet", "--now", "--", unit)
	return err
}
