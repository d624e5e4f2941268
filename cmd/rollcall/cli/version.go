package cli

import (
	"cmp"
	"fmt"
	"runtime"
	"runtime/debug"

	"github.com/spf13/cobra"
)

// These are set by the linker (see make build). If they are empty, Go's build information is used.
var version, commit, date string

func newVersion() *cobra.Command {
	return &cobra.Command{
		Use:     "version",
		Short:   "Print the version, commit, date and Go version of this binary",
		Example: "  rollcall version",
		Args:    NoArgs,
		RunE:    printVersion,
	}
}

func printVersion(c *cobra.Command, _ []string) error {
	_, err := fmt.Fprintln(c.OutOrStdout(), ThisBuild())
	return err
}

// ThisBuild returns the version information of the running binary.
func ThisBuild() Build {
	info, ok := debug.ReadBuildInfo()
	if !ok {
		info = &debug.BuildInfo{}
	}
	return buildFromInfo(info)
}

// Build identifies the source of a binary. An unknown Version is "unknown", and other unknown fields are empty.
type Build struct{ Version, Commit, Date string }

const unknownVersion = "unknown"

// String omits unknown fields. For example, go install MODULE@VERSION records only the version.
func (b Build) String() string {
	text := "rollcall"
	if b.Version != unknownVersion {
		text += " " + b.Version
	}
	if b.Commit != "" {
		text += ", commit " + b.Commit
		if b.Date != "" {
			text += " of " + b.Date
		}
	}
	return fmt.Sprintf("%s, %s %s/%s", text, runtime.Version(), runtime.GOOS, runtime.GOARCH)
}

// buildFromInfo returns the values set by the linker, falling back to those in info.
func buildFromInfo(info *debug.BuildInfo) Build {
	settings := make(map[string]string)
	for _, s := range info.Settings {
		settings[s.Key] = s.Value
	}
	v := info.Main.Version
	if v == "(devel)" { // The binary was built without version control information.
		v = ""
	}
	b := Build{
		Version: cmp.Or(version, v, unknownVersion),
		Commit:  cmp.Or(commit, settings["vcs.revision"]),
		Date:    cmp.Or(date, settings["vcs.time"]),
	}
	b.Commit = b.Commit[:min(12, len(b.Commit))]
	return b
}
