package cli

import (
	"context"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/envoy"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

// occupy listens on a free address, TCP and UDP, until the test ends.
func occupy(t *testing.T) string {
	t.Helper()
	addr := localfleet.LoopbackAddr(harness.FreePort(t))
	tcp := must.Get(net.Listen("tcp", addr))(t)
	udp := must.Get(net.ListenPacket("udp", addr))(t)
	t.Cleanup(func() { tcp.Close(); udp.Close() })
	return addr
}

func TestProcessExitsAndReportsAnAddressInUse(t *testing.T) {
	harness.Parallel(t)
	free := func() string { return localfleet.LoopbackAddr(harness.FreePort(t)) }
	eds := func(flag, taken string) []string {
		flags := map[string]string{"--http": free(), "--xds": free(), "--gossip": free(), "--data-dir": t.TempDir()}
		flags[flag] = taken
		args := []string{"eds"}
		for k, v := range flags {
			args = append(args, k, v)
		}
		return args
	}
	port := func(addr string) string { _, p, _ := net.SplitHostPort(addr); return p }
	for name, args := range map[string]func(taken string) []string{
		"eds http":         func(taken string) []string { return eds("--http", taken) },
		"eds xds":          func(taken string) []string { return eds("--xds", taken) },
		"eds gossip":       func(taken string) []string { return eds("--gossip", taken) },
		"upstream serving": func(taken string) []string { return []string{"upstream", "-p", port(taken), "--join", free()} },
		"upstream gossip": func(taken string) []string {
			return []string{"upstream", "-p", "0", "--join", free(), "--gossip", taken}
		},
		"envoy listener": func(taken string) []string {
			return []string{"envoy", "run", "--api", "grpc", "--envoy", harness.EnvoyPath, "--listen", taken, "--admin", free(), "--eds", free()}
		},
		"envoy admin": func(taken string) []string {
			return []string{"envoy", "run", "--api", "grpc", "--envoy", harness.EnvoyPath, "--listen", free(), "--admin", taken, "--eds", free()}
		},
	} {
		t.Run(name, func(t *testing.T) {
			harness.Parallel(t)
			taken := occupy(t)
			code, out := harness.Rollcall(t, args(taken)...)
			if code != 1 {
				t.Errorf("exit code %d, want 1", code)
			}
			if !regexp.MustCompile(`--[a-z]+ ` + regexp.QuoteMeta(taken) + ` is in use by another process: stop that process, or choose another`).MatchString(out) {
				t.Errorf("the address, its flag and what to do are not in the message:\n%s", out)
			}
		})
	}
}

func TestEveryCommandPrintsHelp(t *testing.T) {
	harness.Parallel(t)
	for _, verb := range []string{"", "eds", "upstream", "run", "register", "envoy", "envoy bootstrap", "envoy run", "keygen", "keygen gossip", "keygen service", "keygen eds", "keys", "keys list", "keys use", "keys remove", "guards", "guards release", "demo", "version"} {
		t.Run("rollcall "+verb, func(t *testing.T) {
			harness.Parallel(t)
			code, out := harness.Rollcall(t, append(strings.Fields(verb), "--help")...)
			if code != 0 || !strings.Contains(out, "Usage:") || !strings.Contains(out, "Examples:") {
				t.Errorf("exit code %d, want 0, a usage and an example in:\n%s", code, out)
			}
		})
	}
}

func TestShellCompletionIsWritten(t *testing.T) {
	harness.Parallel(t)
	code, out := harness.Rollcall(t, "completion", "bash")
	if code != 0 || !strings.Contains(out, "rollcall") {
		t.Errorf("exit code %d:\n%.300s", code, out)
	}
}

func TestUsageMistakesExitWith2(t *testing.T) {
	harness.Parallel(t)
	for _, args := range [][]string{{"eds", "--no-such-flag"}, {"eds", "extra"}, {"eds", "--http", "localhost:http"}, {"nosuchverb"}, {"drian", "--help"}, {"envoy", "nosuchverb"}, {"keygen", "nosuchverb"}, {"run", "--service", "s", "--port", "1"}, {"run", "--service", "s", "true"}, {"register", "--service", "s", "--address", "127.0.0.1:1", "--health", "icmp"}} {
		if code, out := harness.Rollcall(t, args...); code != 2 {
			t.Errorf("rollcall %s: exit code %d, want 2\n%s", strings.Join(args, " "), code, out)
		}
	}
}

func TestRunExitsWithTheProgramsCode(t *testing.T) {
	harness.Parallel(t)
	for _, code := range []int{0, 2, 7} {
		script := fmt.Sprintf("echo said by the program; exit %d", code)
		got, out := harness.Rollcall(t, "run", "--service", "s", "--port", "1", "--log-level", "error", "--", "sh", "-c", script)
		if got != code || out != "said by the program\n" {
			t.Errorf("exit code %d, want %d and the program's words alone in:\n%s", got, code, out)
		}
	}
}

func TestSignalsStopEveryCommandCleanly(t *testing.T) {
	harness.Parallel(t)
	for _, sig := range []syscall.Signal{syscall.SIGTERM, syscall.SIGINT} {
		t.Run(sig.String(), func(t *testing.T) {
			harness.Parallel(t)
			h := harness.New(t)
			eds := h.AddEDS()
			proxy := h.AddEnvoy(envoy.DeltaADS)
			u := h.AddUpstream()
			h.AwaitUpstreams(u)
			// The EDS server is stopped first: it must not wait for open streams.
			for _, p := range []*localfleet.Process{eds, u.Process, proxy} {
				if err := p.Signal(sig); err != nil {
					t.Fatal(err)
				}
				if err := p.Wait(harness.Context(t)); err != nil {
					t.Errorf("%v\n%s", err, p.Tail(10))
				}
			}
		})
	}
}

func TestLogsCanBeWrittenAsJSON(t *testing.T) {
	harness.Parallel(t)
	h := harness.New(t)
	eds := h.AddEDS("--log-format", "json")
	u := h.AddUpstream("--log-format", "json")
	h.AwaitListed(u)
	for _, p := range []*localfleet.Process{eds, u.Process} {
		for line := range strings.Lines(p.Log()) {
			if !strings.HasPrefix(line, `{"time":`) || !strings.Contains(line, `"level":`) {
				t.Errorf("%s wrote a line that is not a JSON log record: %s", p.Name, line)
			}
		}
	}
}

func TestRegisterEndsWhenNothingAnswersInTime(t *testing.T) {
	harness.Parallel(t)
	free := localfleet.LoopbackAddr(harness.FreePort(t))
	code, out := harness.Rollcall(t, "register", "--service", "s", "--address", free, "--health", "tcp", "--start-timeout", "1s")
	if code != 1 || !strings.Contains(out, "has not passed within 1s") || !strings.Contains(out, "the port in --address") {
		t.Errorf("exit code %d, want 1 and why:\n%s", code, out)
	}
}

// A program in place of Envoy, which would stop before a second signal can be sent.
func TestASecondSignalLeavesNothingOfEnvoyBehind(t *testing.T) {
	harness.Parallel(t)
	dir, tmp := t.TempDir(), t.TempDir()
	script := `#!/bin/sh
[ "$1" != --version ] || exit
trap 'touch ` + dir + `/signalled; until [ -e ` + dir + `/go ]; do sleep 0.01; done; exit 0' TERM
touch ` + dir + `/up
while :; do sleep 0.01; done
`
	no := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	no(harness.WriteScript(filepath.Join(dir, "envoy"), []byte(script)))
	ctx := harness.Context(t)
	cmd := exec.CommandContext(ctx, harness.Binary, "envoy", "run", "--eds", localfleet.LoopbackAddr(harness.FreePort(t)),
		"--admin", "127.0.0.1:0", "--envoy", filepath.Join(dir, "envoy"))
	cmd.Env = append(os.Environ(), "TMPDIR="+tmp)
	no(cmd.Start())
	for _, name := range []string{"up", "signalled"} {
		no(localfleet.Eventually(ctx, func(context.Context) error { _, err := os.Stat(filepath.Join(dir, name)); return err }))
		no(cmd.Process.Signal(syscall.SIGTERM))
	}
	no(os.WriteFile(filepath.Join(dir, "go"), nil, 0o600))
	if err := cmd.Wait(); err != nil {
		t.Error(err)
	}
	if left := must.Get(os.ReadDir(tmp))(t); len(left) > 0 {
		t.Errorf("left are %v", left)
	}
}

func TestHelpReportsAnUnknownCommandAndExitsWith2(t *testing.T) {
	harness.Parallel(t)
	for line, want := range map[string]string{
		"help drian":     `unknown command "drian" for "rollcall": did you mean "drain"?`,
		"help envoy rnu": `unknown command "rnu" for "rollcall envoy"`,
		"help logs":      `"rollcall history"`,
	} {
		code, out := harness.Rollcall(t, strings.Fields(line)...)
		if code != 2 || !strings.Contains(out, want) || strings.Contains(out, "Usage:") {
			t.Errorf("rollcall %s: exit code %d, want 2 and only %q in:\n%s", line, code, want, out)
		}
	}
}

func TestFlagsInTheHelpFitTheTerminal(t *testing.T) {
	harness.Parallel(t)
	for _, command := range []string{"drain", "eds"} {
		p := harness.Terminal(t, t.TempDir(), "script -qec 'stty cols 80; rollcall "+command+" --help' /dev/null")
		_, examplesAndFlags, _ := strings.Cut(harness.AwaitExit(t, p, 0), "Examples:")
		_, flags, _ := strings.Cut(strings.ReplaceAll(examplesAndFlags, "\r", ""), "\n\n")
		harness.AssertContains(t, flags, "--config")
		for line := range strings.SplitSeq(flags, "\n") {
			if len(line) > 80 && len(strings.Fields(line)) > 1 { // A long path or URL stays in one piece.
				t.Errorf("the help of %s has a line of %d columns: %s", command, len(line), line)
			}
		}
	}
}
