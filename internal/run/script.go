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

// scriptError explains why a script cannot start. Without it, the user would only see "no such file" or "exec format
// error" from the kernel or from /usr/bin/env, with no hint at the cause.
type scriptError struct {
	message string
	cause   error // Determines the exit code.
}

func (e scriptError) Error() string { return e.message }
func (e scriptError) Unwrap() error { return e.cause }

// maxFirstLine is how many bytes of a script Linux reads to find its interpreter.
const maxFirstLine = 256

// checkScript returns an error if a byte order mark or Windows line endings prevent a script from starting. The error
// ends with a sed command that repairs the script.
func checkScript(path string) error {
	f, err := os.Open(path) // #nosec G304 -- This is the program to run.
	if err != nil {
		return nil // A program can be executable without being readable.
	}
	defer f.Close()
	b, _ := io.ReadAll(io.LimitReader(f, maxFirstLine))
	if strings.HasPrefix(string(b), "\ufeff#!") {
		return scriptError{
			fmt.Sprintf(
				`the script %s begins with a byte order mark, as editors on Windows save it, so that its interpreter is not found: sed -i '1s/^\xef\xbb\xbf//; s/\r$//' %[1]s`, path), syscall.ENOEXEC,
		}
	}
	line, _, _ := strings.Cut(string(b), "\n")
	line, hasShebang := strings.CutPrefix(line, "#!")
	line, endsInCR := strings.CutSuffix(line, "\r")
	words := strings.Fields(line)
	// The CR is only fatal if it ends the interpreter's name, as in "#!/bin/sh" and "#!/usr/bin/env python3".
	// If it ends up in an argument, as in "#!/usr/bin/perl -w" or after "env -S", the interpreter may accept it.
	isInArgument := len(words) > 1 && (filepath.Base(words[0]) != "env" || words[1][0] == '-')
	hasInterpreter := hasShebang && len(words) > 0
	if !hasInterpreter || !endsInCR || isInArgument {
		// The script may work.
		return nil
	}
	if _, err := exec.LookPath(words[len(words)-1] + "\r"); err == nil {
		return nil // An interpreter whose name really ends in CR exists, so the script can start.
	}
	return scriptError{
		fmt.Sprintf(
			`the first line of the script %s ends in CR, as editors on Windows save it, so that its interpreter is not found: sed -i 's/\r$//' %[1]s`, path), exec.ErrNotFound,
	}
}
