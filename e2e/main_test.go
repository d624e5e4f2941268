package e2e

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"
	"testing"

	"github.com/rollcall-fleet/rollcall/e2e/faults"
	"github.com/rollcall-fleet/rollcall/envoy"
	"github.com/rollcall-fleet/rollcall/internal/testutil/prereq"
)

// Set by TestMain, read by every test.
var (
	binary    string // rollcall, built for this run
	envoyPath string // the real Envoy
	sharedDir string // For files that several tests share. Removed after the last test.
)

func TestMain(m *testing.M) {
	if odd, err := faults.RunIfHelperProcess(); odd {
		if err != nil {
			fmt.Fprintln(os.Stderr, "helper process:", err)
			os.Exit(1)
		}
		os.Exit(0)
	}
	if playUpgrader() {
		os.Exit(0)
	}
	flag.Parse()
	code, err := run(m)
	if err != nil {
		fmt.Fprintln(os.Stderr, "e2e:", err)
		os.Exit(1)
	}
	os.Exit(code)
}

func run(m *testing.M) (int, error) {
	if err := raiseParallelism(); err != nil {
		return 0, err
	}
	var err error
	if envoyPath, err = findTools(); err != nil {
		if os.Getenv("ROLLCALL_E2E_BIN") != "" {
			return 0, err // The Makefile sets this variable, and make test must not pass without its smoke tests.
		}
		// Every test would fail, so run only the test that reports what to install.
		if err := flag.Set("test.run", "^TestEnvoyAndPythonAreInstalled$"); err != nil {
			return 0, err
		}
		return m.Run(), nil
	}
	dir, err := os.MkdirTemp("", "rollcall-e2e-")
	if err != nil {
		return 0, err
	}
	defer os.RemoveAll(dir)
	sharedDir = dir
	if err := bypassPythonShim(dir); err != nil {
		return 0, err
	}
	binary, err = buildBinaries(dir)
	if err != nil {
		return 0, err
	}
	// Programs that the tests compile reuse the packages of make build, and link in half the time without symbols.
	const flags = "-trimpath -tags=grpcnotrace -ldflags=-s"
	if err := errors.Join(os.Setenv("CGO_ENABLED", "0"), os.Setenv("GOFLAGS", flags)); err != nil {
		return 0, err
	}
	if isSmokeRun() {
		if err := flag.Set("test.run", smokePattern()); err != nil {
			return 0, err
		}
	}
	defer chromium.Stop()
	code := m.Run()
	return code, dependOnSources("..")
}

// buildBinaries returns the path of rollcall, with rollcall-eds in the same directory.
//
// A plain go test has just compiled every dependency with Go's default flags. The flags of make build would compile them
// all again, which takes a large part of go test's default timeout, so the smoke tests then use a default build.
func buildBinaries(dir string) (string, error) {
	_, source, _, _ := runtime.Caller(0)
	hasDefaultFlags := filepath.IsAbs(source) // With -trimpath, the path begins with the module's name.
	if !hasDefaultFlags || !isSmokeRun() || os.Getenv("ROLLCALL_E2E_BIN")+os.Getenv("ROLLCALL_E2E_RACE") != "" {
		return Build(context.Background(), dir)
	}
	cmd := exec.Command("go", "build", "-ldflags=-s", "-o", dir+"/", "../cmd/rollcall", "../cmd/rollcall-eds")
	if out, err := cmd.CombinedOutput(); err != nil {
		return "", fmt.Errorf("build rollcall: %w\n%s", err, out)
	}
	return filepath.Join(dir, "rollcall"), nil
}

// findTools checks for the programs that the smoke tests need, and returns the path of Envoy.
func findTools() (string, error) {
	if _, err := exec.LookPath("python3"); err != nil {
		return "", fmt.Errorf("the end-to-end tests need Python; install python3: %w", err)
	}
	return envoy.Find("")
}

// bypassPythonShim puts a python3 first on PATH that runs the interpreter directly, if this machine's python3 is a
// shim. The shims of pyenv and asdf take longer to start than Python itself, and the tests start Python many times.
func bypassPythonShim(dir string) error {
	found, err := exec.LookPath("python3")
	if err != nil {
		return fmt.Errorf("the tests want Python: %w", err)
	}
	out, err := exec.Command(found, "-S", "-c", "import sys; print(sys.executable)").Output()
	if err != nil {
		return fmt.Errorf("ask %s where Python is: %w", found, err)
	}
	interpreter := strings.TrimSpace(string(out))
	if interpreter == found {
		return nil
	}
	bin := filepath.Join(dir, "path")
	if err := os.Mkdir(bin, 0o700); err != nil {
		return err
	}
	if err := os.WriteFile(filepath.Join(bin, "python3"), []byte("#!/bin/sh\nexec '"+interpreter+"' \"$@\"\n"), 0o700); err != nil {
		return err
	}
	return os.Setenv("PATH", bin+":"+os.Getenv("PATH"))
}

// raiseParallelism runs more tests in parallel than there are CPUs, unless the command line sets -parallel. The tests
// mostly wait for gossip, but each starts several processes, so a higher factor makes them compete for the CPUs and
// distorts the times that they measure.
func raiseParallelism() error {
	isSet := false
	flag.Visit(func(f *flag.Flag) { isSet = isSet || f.Name == "test.parallel" })
	if isSet {
		return nil
	}
	return flag.Set("test.parallel", strconv.Itoa(testsPerCPU*runtime.NumCPU()))
}

// dependOnSources makes `go test` invalidate its cached result when any source file changes. The go command tracks the
// files that tests open, through a log written during m.Run, but not the files that a compiler reads on their behalf. A
// log entry for a directory covers the names, sizes and modification times of its contents.
func dependOnSources(root string) error {
	name := flag.Lookup("test.testlogfile").Value.String()
	if name == "" {
		return nil // Not started by go test, or results are not being cached.
	}
	root, err := filepath.Abs(root)
	if err != nil {
		return err
	}
	entries := "getenv ROLLCALL_E2E_BIN\ngetenv ROLLCALL_E2E_RACE\ngetenv " + prereq.FullRunVariable + "\n"
	if err := filepath.WalkDir(root, func(path string, d fs.DirEntry, err error) error {
		if err != nil || !d.IsDir() {
			return err
		}
		if d.Name() == ".git" || d.Name() == "bin" {
			return fs.SkipDir
		}
		entries += "open " + path + "\n"
		return nil
	}); err != nil {
		return err
	}
	log, err := os.OpenFile(name, os.O_APPEND|os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	_, err = log.WriteString(entries)
	return errors.Join(err, log.Close())
}
