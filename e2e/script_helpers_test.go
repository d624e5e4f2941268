package e2e

import (
	"os"
	"syscall"
)

// writeScript creates an executable file that can be run at once. No process is started while the file is open, because
// the child would inherit the descriptor until its exec, and running the script meanwhile fails with ETXTBSY.
func writeScript(path string, content []byte) error {
	syscall.ForkLock.RLock()
	defer syscall.ForkLock.RUnlock()
	return os.WriteFile(path, content, 0o700)
}
