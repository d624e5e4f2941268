// Package subprocess starts and waits for child processes in a way that also works as PID 1 of a container, which
// inherits all orphans and must reap them.
//
// Waiting for any child could consume the exit status of one that other code is waiting for. So the package keeps one
// process-wide set of the children that it started, much as os/signal keeps one set of handlers.
package subprocess

import (
	"os/exec"
	"sync"
)

var (
	mu      sync.Mutex           // Held while a child starts and while an orphan is reaped.
	started = make(map[int]bool) // The PIDs from Start for which Wait has not returned yet.
)

// Start starts cmd, and reserves its exit status for [Wait].
func Start(cmd *exec.Cmd) error {
	mu.Lock()
	defer mu.Unlock()
	if err := cmd.Start(); err != nil {
		return err
	}
	started[cmd.Process.Pid] = true
	return nil
}

// Wait waits for a command started by Start, and returns the result of cmd.Wait.
func Wait(cmd *exec.Cmd) error {
	err := cmd.Wait()
	mu.Lock()
	defer mu.Unlock()
	delete(started, cmd.Process.Pid)
	return err
}

// Run calls [Start] and then [Wait].
func Run(cmd *exec.Cmd) error {
	if err := Start(cmd); err != nil {
		return err
	}
	return Wait(cmd)
}
