package checkpoint

import (
	"bytes"
	"testing"
	"testing/synctest"

	"github.com/rollcall-fleet/rollcall/internal/database/databasetest"
)

func TestMemberThatLeftJustBeforeShutdownIsNotRemembered(t *testing.T) {
	db := databasetest.New(t)
	synctest.Test(t, func(t *testing.T) {
		withMembers(t, db, func(m *Members, _ *bytes.Buffer) {
			m.Update(poolOf(true, testMember(1), testMember(2)))
			synctest.Wait()
			m.Update(poolOf(true, testMember(1))) // No time passes, so this write is still throttled at shutdown.
		})
	})
	if got := onDisk(t, db); !bytes.Equal(got, []byte{1}) {
		t.Errorf("the remembered members are %v, want only 1", got)
	}
}
