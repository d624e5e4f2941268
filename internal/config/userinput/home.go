package userinput

import (
	"os"
	"os/user"
	"path/filepath"
	"strings"
)

// ExpandHome replaces a leading "~" in path with the current user's home directory, if that is known.
func ExpandHome(path string) string {
	rest, ok := strings.CutPrefix(path, "~")
	hasUserName := rest != "" && rest[0] != '/' // As in ~alice/file.
	if !ok || hasUserName {
		return path
	}
	home, err := os.UserHomeDir()
	if err != nil {
		u, err := user.Current()
		if err != nil || u.HomeDir == "" {
			return path
		}
		home = u.HomeDir
	}
	return filepath.Join(home, rest)
}
