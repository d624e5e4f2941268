package database

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
)

// LockHolder returns the ID of the process that has the database in dir open for writing. It finds only a process whose files
// this one can see in /proc, which excludes other containers and other systems than Linux.
func LockHolder(dir string) (pid int, found bool) {
	file, err := os.Stat(filepath.Join(dir, File))
	if err != nil {
		return 0, false
	}
	locks, err := os.ReadFile("/proc/locks")
	if err != nil {
		return 0, false
	}
	// A line begins like "1: FLOCK ADVISORY WRITE 4711 08:01:1234". Its device and inode cannot identify the file, because
	// stat reports another device on file systems such as Btrfs.
	const kindColumn, modeColumn, pidColumn = 1, 3, 4
	for line := range strings.Lines(string(locks)) {
		columns := strings.Fields(line)
		if len(columns) <= pidColumn || columns[kindColumn] != "FLOCK" || columns[modeColumn] != "WRITE" {
			continue
		}
		if pid, err := strconv.Atoi(columns[pidColumn]); err == nil && hasFileOpen(pid, file) {
			return pid, true
		}
	}
	return 0, false
}

func hasFileOpen(pid int, file os.FileInfo) bool {
	links, _ := filepath.Glob(fmt.Sprintf("/proc/%d/fd/*", pid)) // The pattern is valid.
	return slices.ContainsFunc(links, func(link string) bool {
		target, err := os.Stat(link)
		return err == nil && os.SameFile(target, file)
	})
}
