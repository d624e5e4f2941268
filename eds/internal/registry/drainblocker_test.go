package registry

import (
	"strings"
	"testing"
)

func TestBlockedDrainReportsWhichOverrideKeepsTheAddressInService(t *testing.T) {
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

// In each case a2 drains, and a is another member at its address.
func TestDrainEndsEarlyOnlyIfAnotherProcessTakesOverTheAddress(t *testing.T) {
	const (
		earlier = "a join and a behalf\n1s a2 join and a2 behalf\nall good\n"
		later   = "a2 join and a2 behalf\n1s a join and a behalf\nall good\n"
	)
	for _, tt := range []struct {
		name, lines             string
		hasSuccessor, isBlocked bool
	}{
		{"a later registrar", later, true, false},
		{"a later process that registered itself", "a2 join\n1s a join\nall good\n", true, false},
		{"an earlier process that registered itself", "a join\n1s a2 join and a2 behalf\nall good\n", true, false},
		{"an earlier registrar", earlier, false, true},
		{"an earlier registrar that gossip has lost", earlier + "a alone and a lost\n", false, false},
		{"a later registrar that gossip has lost", later + "a alone and a lost\n", false, false},
		{"a later registrar that is unhealthy", later + "a unhealthy\n", false, false},
		{"a registrar alongside a process that registered itself", "a2 join\n1s a join and a behalf\nall good\n", false, false},
	} {
		t.Run(tt.name, func(t *testing.T) {
			s := play(t, "b join\n"+tt.lines+"2s a2 draining")
			m := s.members["a2"]
			if got := s.snap.HasSuccessor(m); got != tt.hasSuccessor {
				t.Errorf("HasSuccessor = %t, want %t", got, tt.hasSuccessor)
			}
			if blocker := s.snap.DrainBlocker(m); (blocker != "") != tt.isBlocked {
				t.Errorf("DrainBlocker = %q, want a blocker: %t", blocker, tt.isBlocked)
			}
		})
	}
}
