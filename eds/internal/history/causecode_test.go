package history

import (
	"fmt"
	"path/filepath"
	"testing"

	"github.com/rollcall-fleet/rollcall/client"
)

func TestEntryThatWasStoredWithoutACauseCodeGetsTheOperatorsCode(t *testing.T) {
	for _, tt := range []struct{ stored, want string }{
		{`"kind":"endpoint","cause":"drained by ann: disk"`, client.CauseDrained},
		{`"kind":"endpoint","cause":"excluded by ann"`, client.CauseExcluded},
		{`"kind":"endpoint","cause":"in maintenance: disk"`, client.CauseMaintenance},
		{`"kind":"endpoint","cause":"not in the list pinned by ann"`, client.CauseNotInList},
		{`"kind":"endpoint","cause":"its ports refuse connections"`, ""},
		{`"kind":"endpoint","cause":"drained, says its health check","cause_code":"state"`, client.CauseState},
		{`"kind":"service","cause":"drained by ann"`, ""},
	} {
		db := openDB(t, filepath.Join(t.TempDir(), "db"))
		body := fmt.Appendf(nil, `{"at":"2026-01-02T03:04:05Z","service":"web","state":"dead",%s}`, tt.stored)
		if err := (batch{entries: map[uint64][]byte{1: body}}).write(db); err != nil {
			t.Fatal(err)
		}
		if got := open(t, db).List(Query{}); len(got) != 1 || got[0].CauseCode != tt.want {
			t.Errorf("%s is loaded as %+v, want the code %q", tt.stored, got, tt.want)
		}
	}
}
