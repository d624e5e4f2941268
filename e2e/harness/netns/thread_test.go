package netns

import (
	"testing"

	"golang.org/x/sys/unix"
)

// threadChosenFromMainThread is computed during initialisation, the only time at which code is sure to be on the main thread.
var threadChosenFromMainThread = func() int {
	thread := make(chan int, 1)
	runOnDisposableThread(func() { thread <- unix.Gettid() }, func() {})
	return <-thread
}()

func TestDisposableThreadIsNeverTheMainThread(t *testing.T) {
	if threadChosenFromMainThread == unix.Getpid() {
		t.Error("the function ran on the main thread")
	}
}
