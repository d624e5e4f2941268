package e2e

import (
	"path/filepath"
	"strings"
)

// databaseOf returns the path of the database of the fleet's first EDS server.
func databaseOf(h *harness) string {
	found, _ := filepath.Glob(filepath.Join(h.Dir, "eds-*", "rollcall.db"))
	for _, path := range found {
		if strings.HasSuffix(h.Addresses.HTTP, strings.TrimPrefix(filepath.Base(filepath.Dir(path)), "eds-")) {
			return path
		}
	}
	return "no database"
}
