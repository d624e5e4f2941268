package cli

import (
	"cmp"
	"fmt"
	"runtime"
	"runtime/debug"
	"strings"

	"github.com/spf13/cobra"
)

// release is the version of this source tree, and the newest heading of CHANGELOG.md. scripts/package/number.sh reads this line.
const release = "0.11.0"

// These are set by the linker (see make build). If they are empty, release and Go's build information are used. The
// commit ends in "-dirty" if the checkout had uncommitted changes.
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

// Build identifies the source of a binary. Commit and Date are empty if they are unknown.
type Build struct{ Version, Commit, Date string }

// String omits unknown fields. For example, a source tree without .git has only a version.
func (b Build) String() string {
	text := "rollcall " + b.Version
	if b.Commit != "" {
		text += ", commit " + b.Commit
		if b.Date != "" {
			text += " of " + b.Date
		}
	}
	return fmt.Sprintf("%s, %s %s/%s", text, runtime.Version(), runtime.GOOS, runtime.GOARCH)
}

// buildFromInfo returns the values set by the linker, falling back to those in info. The status and the metrics show only
// the version, so it includes the commit, as in 1.2.3+0123abcd, to distinguish the builds of one release.
func buildFromInfo(info *debug.BuildInfo) Build {
	settings := make(map[string]string)
	for _, s := range info.Settings {
		settings[s.Key] = s.Value
	}
	revision, dirty := strings.CutSuffix(commit, "-dirty")
	if revision == "" {
		revision = cmp.Or(settings["vcs.revision"], pseudoVersionCommit(info.Main.Version))
		dirty = settings["vcs.modified"] == "true"
	}
	name := release
	if revision != "" {
		name += fmt.Sprintf("+%.8s", revision)
		if dirty {
			name += ".dirty"
		}
	} else if tag, ok := strings.CutPrefix(info.Main.Version, "v"); ok { // go install MODULE@TAG records no commit.
		name = tag
	}
	return Build{
		Version: cmp.Or(version, name),
		Commit:  fmt.Sprintf("%.12s", revision),
		Date:    cmp.Or(date, settings["vcs.time"]),
	}
}

// pseudoVersionCommit returns the commit in a module version such as v0.0.0-20260102030405-0123456789ab, which is all that
// go install MODULE@COMMIT records. It returns "" for any other version.
func pseudoVersionCommit(moduleVersion string) string {
	parts := strings.Split(moduleVersion, "-")
	if last := parts[len(parts)-1]; len(parts) >= 3 && len(last) == 12 {
		return last
	}
	return ""
}
