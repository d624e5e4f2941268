package registry

import (
	"strings"
	"testing"
)

func TestDrainBlockerNamesTheOverrideThatKeepsTheAddress(t *testing.T) {
	for lines, want := range map[string]string{
		"1s":                   "",
		"pin a":                "the pin",
		"pin b":                "",
		"pin a\ndrain at a":    "",
		"pin a\n1s a2 join":    "",
		"manual a":             "",
		"probe a\nport a good": "the merge with --probe",
		"force a":              "the force",
		"manual a\nforce at a": "the force",
	} {
		s := play(t, "a b join\nall good\n"+lines+"\n2s a draining")
		if got, _, _ := strings.Cut(s.snap.DrainBlocker(s.members["a"]), " that keeps"); got != want {
			t.Errorf("after %q, the drain waits for %q, want %q", lines, got, want)
		}
	}
}
