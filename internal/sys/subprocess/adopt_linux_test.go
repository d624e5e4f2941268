package subprocess

import (
	"os/exec"
	"slices"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/rollcall-fleet/rollcall/internal/testutil/prereq"
)

func TestOrphansAreThoseThatRunAndWereNotStartedHere(t *testing.T) {
	prereq.Program(t, "ps", "procps")
	defer Adopt()()
	if got := Orphans(); len(got) > 0 {
		t.Fatalf("there are %v already", got)
	}
	cmd := exec.Command("/bin/sh", "-c", "setsid sleep 1000 & exec sleep 1000")
	if err := Start(cmd); err != nil {
		t.Fatal(err)
	}
	if got := Orphans(); len(got) > 0 {
		t.Errorf("%v are orphans while their parent runs", got)
	}
	await(t, "the parent's own work", func() bool { // The shell has forked by the time that it becomes sleep.
		all := children(t)
		return len(all) == 1 && strings.HasSuffix(all[0], "sleep")
	})
	_ = cmd.Process.Kill()
	_ = Wait(cmd)
	left := Orphans()
	if len(left) != 1 || slices.Contains(left, cmd.Process.Pid) {
		t.Errorf("%v are orphans, want the one that goes on", left)
	}
	for _, pid := range left {
		_ = unix.Kill(pid, unix.SIGKILL)
	}
	await(t, "the end of all children", func() bool { return len(children(t)) == 0 && len(Orphans()) == 0 })
}
