package provision

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/internal/config/shellword"
)

// isPackagedStateDir reports whether dir belongs to a packaged unit. No other directory is ever offered for deletion,
// because one that the user has chosen may hold other files too.
func isPackagedStateDir(dir string) bool { return dir == defaultDataDir || dir == envoyStateDir }

// existingStateDirs returns the packaged state directories that may exist below root, which is "/" outside tests.
func existingStateDirs(root string) []string {
	return slices.DeleteFunc([]string{defaultDataDir, envoyStateDir}, func(dir string) bool {
		_, err := os.Lstat(filepath.Join(root, dir))
		return errors.Is(err, fs.ErrNotExist)
	})
}

// printUndoOfStateDirs offers to delete the packaged state directories that this run has created, and lists the others.
func printUndoOfStateDirs(out io.Writer, p plan, m machine) {
	dirs := []string{m.dataDir()}
	if _, hasEnvoy := p.step(envoyUnit); hasEnvoy {
		dirs = append(dirs, envoyStateDir)
	}
	var created []string
	for _, dir := range dirs {
		if isPackagedStateDir(dir) && !slices.Contains(m.existingDirs, dir) {
			created = append(created, quotePath(dir))
		} else {
			fmt.Fprintf(out, "# Then move rollcall's files out of %s, which may also hold older data.\n", quotePath(dir))
		}
	}
	if len(created) > 0 {
		printUndo(out, "rm -rf "+strings.Join(created, " "))
	}
}

// quotePath returns path as one word of a shell, on one line.
func quotePath(path string) string {
	return shellword.QuoteAlways(client.Printable(path))
}
