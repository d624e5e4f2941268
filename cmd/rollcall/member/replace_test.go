package member

import (
	"strings"
	"testing"

	"github.com/rollcall-fleet/rollcall/cmd/rollcall/cli"
)

func TestReplacePointsOutAMissingSeparator(t *testing.T) {
	for args, want := range map[string]string{
		"shop docker run -d my/shop:2": "rollcall replace shop -- docker run",
		"shop docker run --rm my/shop": "rollcall replace shop -- docker run",
		"shop --compos":                "did you mean --compose?",
	} {
		c := newReplace()
		c.SilenceErrors, c.SilenceUsage = true, true
		c.SetArgs(strings.Fields(args))
		if err := c.Execute(); err == nil || !strings.Contains(err.Error(), want) || cli.ExitCode(err) != cli.ExitUsage {
			t.Errorf("replace %s returned %v, want a usage error with %q", args, err, want)
		}
	}
}
