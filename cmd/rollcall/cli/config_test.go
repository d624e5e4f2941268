package cli

import (
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/spf13/cobra"

	"github.com/rollcall-fleet/rollcall/internal/config/textfile/textfiletest"
)

// configuredFlags holds the flag values that result from a config file and the command line.
type configuredFlags struct {
	near     string
	interval time.Duration
	shutdown time.Duration
	guard    float64
	seeds    []string
	tags     map[string]string
	networks []netip.Prefix
	check    bool
}

func configure(t *testing.T, text string, args ...string) (got configuredFlags, path string, err error) {
	t.Helper()
	path = filepath.Join(t.TempDir(), "rollcall.yaml")
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	c := &cobra.Command{Use: "serve", RunE: func(*cobra.Command, []string) error { return nil }}
	fs := c.Flags()
	ChoiceVar(fs, &got.near, "near", "zone", "", "zone", "off")
	fs.DurationVar(&got.interval, "interval", time.Second, "")
	ShutdownTimeoutVar(fs, &got.shutdown, 10*time.Second, "")
	fs.Float64Var(&got.guard, "guard", 0.5, "")
	fs.StringSliceVar(&got.seeds, "join", []string{"seed"}, "")
	fs.StringToStringVar(&got.tags, "tag", nil, "")
	NetworksVar(fs, &got.networks, "allow", "")
	fs.BoolVar(&got.check, "check", false, "")
	root := Root(c)
	root.SetArgs(append([]string{"serve", "--config", path}, args...))
	return got, path, root.Execute()
}

func TestAFileSetsFlagsThatAreNotGiven(t *testing.T) {
	t.Setenv("ROLLCALL_GUARD", "0.7")
	got, _, err := configure(t, `
# values are as on the command line
near: off
interval: 2s
guard: 0.9 # the environment wins
join: [10.0.0.1, 10.0.0.2]
tag: {version: 1.10, stage: on}
allow:
- 10.0.0.0/8
- 192.168.0.0/16
check: true
`, "--interval", "3s")
	want := configuredFlags{near: "off", interval: 3 * time.Second, guard: 0.7, seeds: []string{"10.0.0.1", "10.0.0.2"}, check: true}
	if err != nil || got.near != want.near || got.interval != want.interval || got.guard != want.guard || !got.check || strings.Join(got.seeds, " ") != strings.Join(want.seeds, " ") {
		t.Errorf("%+v, %v, want %+v", got, err, want)
	}
	if got.tags["version"] != "1.10" || got.tags["stage"] != "on" || len(got.networks) != 2 {
		t.Errorf("tags %v, networks %v", got.tags, got.networks)
	}
}

func TestStoredFileWithTheKeyStopTimeoutStillOpens(t *testing.T) {
	if got, _, err := configure(t, "stop-timeout: 3s\n"); err != nil || got.shutdown != 3*time.Second {
		t.Errorf("--shutdown-timeout is %s with the error %v, want 3s", got.shutdown, err)
	}
}

func TestFlagsAreTheSameHoweverTheirFileIsSaved(t *testing.T) {
	textfiletest.Check(t, "# für alle\nnear: off\ninterval: 2s\njoin: [10.0.0.1, 10.0.0.2]\ntag:\n  version: 1.10\n  stage: on\nallow:\n  - 10.0.0.0/8\n", func(file string) (configuredFlags, error) {
		got, _, err := configure(t, file)
		if err == nil && (got.near != "off" || got.tags["version"] != "1.10") {
			t.Errorf("%q sets %+v", file, got)
		}
		return got, err
	})
}

func TestAFileThatSetsNothingChangesNothing(t *testing.T) {
	for _, text := range []string{"", "# nothing yet\n", "---\n", "{}"} {
		if got, _, err := configure(t, text); err != nil || got.near != "zone" {
			t.Errorf("%q: %+v, %v", text, got, err)
		}
	}
}

func TestMistakesInAFileAreNamedWithTheirLines(t *testing.T) {
	for text, want := range map[string]string{
		"near: off\n\nintervall: 2s":         `FILE:3: rollcall serve has no flag "intervall": did you mean interval?`,
		"interval: soon\nguard: much":        "FILE:1: interval is \"soon\": want a duration with its unit, such as 500ms, 10s, 1h30m or 7d\nFILE:2: guard is \"much\": want a number, such as 0.5",
		"near: [zone, off]":                  "FILE:1: near takes one value, not 2",
		"interval:":                          "FILE:1: interval has no value",
		"config: other.yaml":                 `FILE:1: config can only be given on the command line`,
		"help: true":                         `FILE:1: help can only be given on the command line`,
		"guard: 0.1\nguard: 0.2":             `FILE:2: guard is given twice`,
		"join: [{a: b}]":                     "FILE:1: a value must be a string, a list of strings",
		"just words":                         "want lines such as data-dir: /var/lib/rollcall",
		strings.Repeat("#", maxYAMLBytes+10): "longer than",
	} {
		_, path, err := configure(t, text)
		if err == nil || !strings.Contains(strings.ReplaceAll(err.Error(), path, "FILE"), want) || ExitCode(err) != ExitUsage {
			t.Errorf("%.50q: %v, want %q", text, err, want)
		}
	}
}
