package containers_test

import (
	"context"
	"io"
	"os"
	"sync"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/internal/agent/containers"
)

func TestContainerIsFoundAsTheEngineKnowsIt(t *testing.T) {
	f := newFakeEngine(t)
	f.run(here, "web", os.Getpid())
	f.Set(here, map[string]any{"Config.StopTimeout": 30})
	c, known, err := containers.Find(t.Context(), f.socket, here)
	if c.ID != here || c.Name != "web" || !c.Running || c.StopTimeout != 30*time.Second || !known || err != nil {
		t.Errorf("it is %+v, %v, %v", c, known, err)
	}
	for _, name := range []string{"other", "", "../json", "a/b", "-a"} {
		if _, known, err := containers.Find(t.Context(), f.socket, name); known || err != nil {
			t.Errorf("%q is known: %v, %v", name, known, err)
		}
	}
	f.breakInspection(here)
	if _, _, err := containers.Find(t.Context(), f.socket, here); err == nil {
		t.Error("an engine that fails gives no error")
	}
}

func TestContainerIsFoundBeforeItsEvent(t *testing.T) {
	f := newFakeEngine(t)
	again, known := make(chan chan<- struct{}), make(chan int, 10)
	o := f.options(io.Discard)
	o.Refresh = again
	ctx, cancel := context.WithCancel(t.Context())
	var following sync.WaitGroup
	following.Go(func() {
		containers.Watch(ctx, o, func(e []containers.Endpoint, _ []containers.Refusal) { known <- len(e) })
	})
	defer following.Wait()
	defer cancel()
	if n := <-known; n != 0 {
		t.Errorf("at first %d are known", n)
	}
	f.run(here, "web", os.Getpid())
	told := make(chan struct{})
	again <- told
	<-told
	select {
	case n := <-known:
		if n != 1 {
			t.Errorf("%d are known", n)
		}
	default:
		t.Error("it was not told of")
	}
}
