package binaries

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
)

// ClockVariable is the environment variable that shifts the wall clock of a binary from BuildWithClock. Its value is
// the path of a file that contains a signed number of seconds, such as +3600. The monotonic clock is unaffected, just
// as when an administrator sets the system time.
const ClockVariable = "ROLLCALL_E2E_CLOCK"

// clockSource is added to the standard library's time package. A background goroutine reads the file, because time.Now
// is also called in places where system calls are not allowed.
const clockSource = `package time

import (
	"sync/atomic"
	"syscall"
)

var ahead atomic.Int64

func init() {
	file, given := syscall.Getenv("` + ClockVariable + `")
	if !given || file == "" {
		return
	}
	readAhead(file)
	go func() {
		for {
			Sleep(20 * Millisecond)
			readAhead(file)
		}
	}()
}

func readAhead(file string) {
	fd, err := open(file)
	if err != nil {
		return
	}
	defer closefd(fd)
	var b [16]byte
	n, _ := read(fd, b[:])
	if n < 2 {
		return // it is being written
	}
	var v int64
	for _, c := range b[1:n] {
		v = 10*v + int64(c-'0')
	}
	if b[0] == '-' {
		v = -v
	}
	ahead.Store(v)
}
`

// BuildWithClock is like Build, but tests can shift the wall clock of the binaries. It recompiles the standard library
// and everything that depends on it, which takes a minute or more the first time.
func BuildWithClock(ctx context.Context, dir string) (string, error) {
	root, err := exec.CommandContext(ctx, "go", "env", "GOROOT").Output()
	if err != nil {
		return "", fmt.Errorf("find the standard library: %w", err)
	}
	src := filepath.Join(string(bytes.TrimSpace(root)), "src", "time")
	original, err := os.ReadFile(filepath.Join(src, "time.go"))
	if err != nil {
		return "", err
	}
	now := []byte("sec, nsec, mono := runtimeNow()\n\tif mono == 0 {")
	if bytes.Count(original, now) != 1 {
		return "", fmt.Errorf("time.Now of %s is not as expected", src)
	}
	patched := bytes.Replace(original, now,
		[]byte("sec, nsec, mono := runtimeNow()\n\tsec += ahead.Load()\n\tif mono == 0 {"), 1)
	overlay, err := json.Marshal(map[string]any{"Replace": map[string]string{
		filepath.Join(src, "time.go"):       filepath.Join(dir, "time.go"),
		filepath.Join(src, "time_ahead.go"): filepath.Join(dir, "time_ahead.go"),
	}})
	if err != nil {
		return "", err
	}
	for name, content := range map[string][]byte{
		"time.go":       patched,
		"time_ahead.go": []byte(clockSource),
		"overlay.json":  overlay,
	} {
		if err := os.WriteFile(filepath.Join(dir, name), content, 0o600); err != nil {
			return "", err
		}
	}
	return build(ctx, dir, "-overlay", filepath.Join(dir, "overlay.json"))
}
