package e2e

import (
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
)

// childOf returns the process that another one has started.
func childOf(t *testing.T, parent int) int {
	t.Helper()
	for _, path := range mustFunc(filepath.Glob("/proc/[0-9]*/stat"))(t) {
		stat, _ := os.ReadFile(path) // it may have ended
		_, after, _ := strings.Cut(string(stat), ") ")
		if fields := strings.Fields(after); len(fields) > 1 && fields[1] == strconv.Itoa(parent) {
			return mustFunc(strconv.Atoi(strings.Split(path, "/")[2]))(t)
		}
	}
	t.Fatalf("process %d has no child", parent)
	panic("not reached")
}
