package atomicfile

import (
	"errors"
	"io"
	"os"
	"path/filepath"
	"testing"
)

// oldFile returns the path of a private file that contains "old", in a directory of its own.
func oldFile(t *testing.T) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "key")
	if err := os.WriteFile(path, []byte("old"), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

// checkFile checks the content and mode of path, and that no temporary file is left next to it.
func checkFile(t *testing.T, path, content string, mode os.FileMode) {
	t.Helper()
	if got, err := os.ReadFile(path); err != nil || string(got) != content {
		t.Errorf("the file contains %q (%v), want %q", got, err, content)
	}
	info, err := os.Stat(path)
	if err != nil {
		t.Fatal(err)
	}
	if info.Mode() != mode {
		t.Errorf("the mode is %s, want %s", info.Mode(), mode)
	}
	if entries, err := os.ReadDir(filepath.Dir(path)); err != nil || len(entries) != 1 {
		t.Errorf("the directory contains %v (%v), want one file", entries, err)
	}
}

func TestReplacingAFileDoesNotDisturbItsReaders(t *testing.T) {
	path := oldFile(t)
	reader, err := os.Open(path)
	if err != nil {
		t.Fatal(err)
	}
	defer reader.Close()
	if err := Write(path, []byte("new"), nil); err != nil {
		t.Fatal(err)
	}
	checkFile(t, path, "new", 0o600)
	if got, err := io.ReadAll(reader); err != nil || string(got) != "old" {
		t.Errorf("an earlier reader got %q (%v), want the old content", got, err)
	}
}

func TestCallerCanSetPermissions(t *testing.T) {
	path := oldFile(t)
	if err := Write(path, []byte("new"), func(f *os.File) error { return f.Chmod(0o640) }); err != nil {
		t.Fatal(err)
	}
	checkFile(t, path, "new", 0o640)
}

func TestFailedWriteKeepsTheOldFile(t *testing.T) {
	path := oldFile(t)
	err := Write(path, []byte("new"), func(*os.File) error { return os.ErrPermission })
	if !errors.Is(err, os.ErrPermission) {
		t.Errorf("Write returned %v, want %v", err, os.ErrPermission)
	}
	checkFile(t, path, "old", 0o600)
}
