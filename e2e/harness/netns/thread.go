package netns

import (
	"runtime"

	"golang.org/x/sys/unix"
)

// GoOnDisposableThread calls f in a new goroutine, on a thread that exits when f returns. So f can move the thread into
// other namespaces without affecting the rest of the process.
//
// That thread is never the main thread. Go cannot end the main thread, and /proc/self describes it, so the whole process
// would seem to have moved.
func GoOnDisposableThread(f func()) {
	go runOnDisposableThread(f, func() {})
}

func runOnDisposableThread(f, onLocked func()) {
	runtime.LockOSThread()
	onLocked()
	if unix.Gettid() != unix.Getpid() {
		f() // The thread stays locked, which makes Go discard it.
		return
	}
	// While this goroutine occupies the main thread, another goroutine can only get a different one.
	defer runtime.UnlockOSThread()
	locked := make(chan struct{})
	go runOnDisposableThread(f, func() { close(locked) })
	<-locked
}
