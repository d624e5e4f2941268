package run

import (
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
)

// scriptError says why a script cannot start. The kernel and env say only that a file is not found, without its name, or that
// it has no format that they know.
type scriptError struct {
	said  string
	cause error // decides on the exit code
}

func (e scriptError) Error() string { return e.said }
func (e scriptError) Unwrap() error { return e.cause }

// maxFirstLine is what Linux reads of a script to find its interpreter, in bytes.
const maxFirstLine = 256

// checkScript returns an error for a script that an editor on Windows has saved so that it cannot start.
func checkScript(path string) error {
	f, err := os.Open(path) // #nosec G304 -- the program to run
	if err != nil {
		return nil // a program may be executable and not readable
	}
	defer f.Close()
	b, _ := io.ReadAll(io.LimitReader(f, maxFirstLine))
	if strings.HasPrefix(string(b), "\ufeff#!") {
		return scriptError{fmt.Sprintf(`the script %s begins with a byte order mark, as editors on Windows save it, so that its interpreter is not found: sed -i '1s/^\xef\xbb\xbf//; s/\r$//' %[1]s`, path), syscall.ENOEXEC}
	}
	line, _, _ := strings.Cut(string(b), "\n")
	line, script := strings.CutPrefix(line, "#!")
	line, windows := strings.CutSuffix(line, "\r")
	words := strings.Fields(line)
	if !script || !windows || len(words) == 0 || len(words) > 1 && (filepath.Base(words[0]) != "env" || words[1][0] == '-') {
		return nil // the interpreter gets an argument that ends in CR, which some take, such as perl, and env -S
	}
	if _, err := exec.LookPath(words[len(words)-1] + "\r"); err == nil {
		return nil
	}
	return scriptError{fmt.Sprintf(`the first line of the script %s ends in CR, as editors on Windows save it, so that its interpreter is not found: sed -i 's/\r$//' %[1]s`, path), exec.ErrNotFound}
}
