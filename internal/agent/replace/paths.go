package replace

import (
	"os"
	"path/filepath"
	"slices"
)

// resolve returns path as an absolute path, for a process that runs in dir.
func resolve(dir, path string) string {
	if filepath.IsAbs(path) {
		return path
	}
	return filepath.Join(dir, path)
}

// isInside reports whether path is below dir.
func isInside(dir, path string) bool {
	relative, err := filepath.Rel(dir, path)
	return err == nil && relative != "." && filepath.IsLocal(relative)
}

func exists(path string) bool {
	_, err := os.Stat(path) // #nosec G703 -- The file is the user's own.
	return err == nil
}

func filterByExistence(paths []string, wanted bool) []string {
	return slices.DeleteFunc(slices.Clone(paths), func(path string) bool { return exists(path) != wanted })
}

func isSameFile(a, b string) bool {
	infoA, errA := os.Stat(a) // #nosec G703 -- The file is the user's own.
	infoB, errB := os.Stat(b) // #nosec G703 -- The file is the user's own.
	return errA == nil && errB == nil && os.SameFile(infoA, infoB)
}
