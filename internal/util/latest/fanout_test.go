package latest

import (
	"context"
	"testing"
	"testing/synctest"
)

func TestSpreadSetsAllSignals(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		from, a, b := NewSignal(), NewSignal(), NewSignal()
		done := make(chan struct{})
		go func() { defer close(done); FanOut(ctx, from, a, b) }()
		for range 2 {
			from.Set()
			<-a
		}
		synctest.Wait()
		<-b // once: it holds one signal
		if len(a)+len(b) != 0 {
			t.Error("a signal is set without a reason")
		}
		cancel()
		<-done
	})
}
