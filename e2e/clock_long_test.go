//go:build long

package e2e

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"
)

// compiling lets a second test find in Go's cache what the first one has compiled.
var compiling sync.Mutex

// setClock returns a rollcall with a wall clock of its own, and what sets that: so many seconds ahead.
func setClock(t *testing.T) (binary string, set func(seconds string)) {
	t.Helper()
	dir := t.TempDir()
	compiling.Lock()
	defer compiling.Unlock()
	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Minute) // for the compiler: ten times what it takes with an empty cache
	defer cancel()
	built, clock := mustFunc(BuildWithClock(ctx, dir))(t), filepath.Join(dir, "clock")
	set = func(seconds string) {
		t.Helper()
		must(t, 0, os.WriteFile(clock, []byte(seconds), 0o600))
		time.Sleep(100 * time.Millisecond) // The binary rereads the file every 20 ms and does not report when it has.
	}
	set("+0")
	return wrapBinary(t, built, "export "+ClockVariable+"="+clock), set
}

// wrapBinary returns a program that runs a line of a shell and becomes the binary. t.Setenv would set a variable for all
// tests, which could not run side by side then.
func wrapBinary(t *testing.T, binary, line string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "rollcall")
	// What this process has open for writing, a child that another test starts may have, too, and it cannot run then.
	write := exec.CommandContext(t.Context(), "install", "-m", "700", "/dev/stdin", path)
	write.Stdin = strings.NewReader(fmt.Sprintf("#!/bin/sh\n%s\nexec %s \"$@\"\n", line, binary))
	mustFunc(write.Output())(t)
	return path
}
