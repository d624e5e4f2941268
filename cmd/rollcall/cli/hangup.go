package cli

import (
	"context"
	"os/signal"
	"syscall"
)

// CancelOnHangup returns a context that SIGHUP cancels, so that a closed terminal stops a command in an orderly way. Further
// hangups have no effect until stop is called. Under nohup, the signal stays ignored, because the command is meant to carry on.
func CancelOnHangup(parent context.Context) (ctx context.Context, stop context.CancelFunc) {
	if signal.Ignored(syscall.SIGHUP) {
		return context.WithCancel(parent)
	}
	return signal.NotifyContext(parent, syscall.SIGHUP)
}
