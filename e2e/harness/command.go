package harness

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

// Rollcall runs the binary and returns its exit code and all output.
func Rollcall(t *testing.T, args ...string) (int, string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), Timeout)
	defer cancel()
	cmd := exec.CommandContext(ctx, Binary, args...)
	cmd.WaitDelay = 10 * time.Second // On a busy machine, reading the rest of the output can take seconds.
	var out bytes.Buffer
	cmd.Stdout, cmd.Stderr = &out, &out
	err := cmd.Run()
	var exit *exec.ExitError
	if (err != nil && !errors.As(err, &exit)) || ctx.Err() != nil {
		t.Fatalf("rollcall %s: %v %v\n%s", strings.Join(args, " "), err, ctx.Err(), out.String())
	}
	return cmd.ProcessState.ExitCode(), out.String()
}

// Rollcall runs a CLI command against the EDS server, and fails the test unless it succeeds.
func (h *Fleet) Rollcall(args ...string) {
	h.T.Helper()
	if code, out := Rollcall(h.T, append(args, "--server", "http://"+h.Addresses.HTTP)...); code != 0 {
		h.T.Fatalf("rollcall %q: exit code %d: %s", args, code, out)
	}
}

// StartRollcall starts the fleet's rollcall in dir, with exactly these arguments.
func (h *Fleet) StartRollcall(dir string, args ...string) *localfleet.Process {
	h.T.Helper()
	return Start(h.T, localfleet.Command{
		Name: args[0], Path: h.Binary, Dir: dir, Args: args, LogFile: filepath.Join(dir, args[0]+".log"),
	})
}

// AwaitOutput repeats a command against the EDS server until it has the exit code and prints all the parts.
func (h *Fleet) AwaitOutput(code int, parts []string, args ...string) {
	h.T.Helper()
	h.awaitOutputAt(h.Addresses, code, parts, args)
}

func (h *Fleet) awaitOutputAt(server localfleet.Addresses, code int, parts, args []string) (output string) {
	h.T.Helper()
	args = append(slices.Clone(args), "--server", server.HTTP)
	h.Eventually(strings.Join(args, " "), Paced(func(context.Context) error {
		var got int
		got, output = Rollcall(h.T, args...)
		if got != code || !ContainsAll(output, parts) {
			return fmt.Errorf("exit code %d, want %d and %q:\n%s", got, code, parts, output)
		}
		return nil
	}))
	return output
}

// AwaitWords repeats a command against the EDS server until its output contains want, and returns the output. It
// ignores the exit code, padding and line breaks.
func (h *Fleet) AwaitWords(want string, args ...string) (out string) {
	h.T.Helper()
	h.Eventually(fmt.Sprintf("rollcall %q prints %q", args, want), Paced(func(context.Context) error {
		_, out = Rollcall(h.T, append(args, "--server", "http://"+h.Addresses.HTTP)...)
		if !strings.Contains(strings.Join(strings.Fields(out), " "), want) {
			return fmt.Errorf("it prints:\n%s", out)
		}
		return nil
	}))
	return out
}

// Terminal starts a command line as if it were typed in a shell that has rollcall on its PATH. The directory home is
// both the home directory and the working directory.
func Terminal(t *testing.T, home, line string) *localfleet.Process {
	t.Helper()
	return Start(t, localfleet.Command{
		Name: line, Path: "/bin/sh", Args: []string{"-c", "exec " + line}, Dir: home,
		Env: []string{
			"HOME=" + home, "TMPDIR=" + home, "XDG_STATE_HOME=", "ENVOY=" + EnvoyPath,
			"PATH=" + filepath.Dir(Binary) + ":" + os.Getenv("PATH"),
		},
	})
}
