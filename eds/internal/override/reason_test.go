package override

import (
	"strings"
	"testing"
	"unicode"

	"github.com/google/uuid"

	"github.com/rollcall-fleet/rollcall/eds/internal/replica"
)

// Earlier versions refuse an override whose reason has characters that are not printable.
// Current versions decode the original reason, including its zero-width characters.
func TestOverrideReasonIsEncodedAsPrintableTextForOlderServers(t *testing.T) {
	const persian = "می\u200cخواهم"
	o := Override{Key: Key{Service: "web", Endpoint: "10.0.0.1:80"}, State: Drain, Reason: persian, Stamp: replica.Stamp{Wall: 1, Server: uuid.UUID{1}}}
	sent, err := Encode([]Override{o, {Reason: "disk"}})
	if err != nil {
		t.Fatal(err)
	}
	earlier, _, _ := strings.Cut(string(sent), `"Exact"`)
	if strings.ContainsFunc(earlier, func(r rune) bool { return !unicode.IsPrint(r) }) || strings.Count(string(sent), `"Exact"`) != 1 {
		t.Errorf("the message is %s, want a printable reason and one Exact field", sent)
	}
	if got, _ := Decode(sent); len(got) != 1 || got[0].Reason != persian || got[0].ExactReason != "" {
		t.Errorf("Decode returned %+v, want the original reason", got)
	}
}

func TestOverrideReasonWithAZeroWidthJoinerSurvivesARestart(t *testing.T) {
	const emoji = "👩\u200d🔧 repairs it"
	path := t.TempDir() + "/db"
	s, db := open(t, path)
	o := list("web", Pin, "10.0.0.1:80")
	o.Reason = emoji
	if _, err := s.Create(o); err != nil {
		t.Fatal(err)
	}
	if err := db.Close(); err != nil {
		t.Fatal(err)
	}
	s, _ = open(t, path)
	if got, _ := s.Active(); len(got) != 1 || got[0].Reason != emoji || got[0].ExactReason != "" {
		t.Errorf("after a restart, the overrides are %+v, want the original reason", got)
	}
	o.Reason = "a\u202eb"
	if _, err := s.Replace(o); err == nil || !strings.Contains(err.Error(), "reason has the unprintable character U+202E: leave it out") {
		t.Errorf("a reason with a right-to-left override returned %v, want an error about U+202E", err)
	}
}
