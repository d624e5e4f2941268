package containers_test

import (
	"context"
	"encoding/json"
	"io"
	"net/http"
	"os"
	"os/exec"
	"sync"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/internal/agent/containers"
)

// servePodmanState adds Podman's own API. set changes its answer, and returns once the agent has got that.
func (f *fakeEngine) servePodmanState() (set func(status string, stoppedByUser bool)) {
	var mu sync.Mutex
	state, served := map[string]any{"Status": "running"}, make(chan struct{}, 100)
	f.routes.HandleFunc("/v4.0.0/libpod/containers/{id}/json", func(w http.ResponseWriter, _ *http.Request) {
		mu.Lock()
		defer mu.Unlock()
		_ = json.NewEncoder(w).Encode(map[string]any{"State": state})
		select {
		case served <- struct{}{}:
		default:
		}
	})
	return func(status string, stoppedByUser bool) {
		answered := make(chan struct{}, 1)
		mu.Lock()
		state, served = map[string]any{"Status": status, "StoppedByUser": stoppedByUser}, answered
		mu.Unlock()
		select {
		case <-answered:
		case <-time.After(20 * time.Second):
			f.Fatal("the agent does not poll")
		}
	}
}

func TestAContainerThatPodmanStopsIsDrainedWithoutAnEvent(t *testing.T) {
	f := newFakeEngine(t)
	setState := f.servePodmanState()
	f.run(here, "web", os.Getpid())
	views, _, _ := f.watch()
	await(t, views, "the container", func(v snapshot) bool { return v.String() == "web" })
	setState("stopping", true)
	await(t, views, "a drain", func(v snapshot) bool { return v.String() == "web it was told to stop (signal 15)" })
}

func TestAnExitBetweenTwoPollsIsAStopOnlyIfPodmanCausedIt(t *testing.T) {
	for name, tt := range map[string]struct{ wasReloaded, stoppedByUser, want bool }{
		"podman stop":                           {false, true, true},
		"a crash":                               {false, false, false},
		"a crash after podman kill with SIGHUP": {true, true, false},
	} {
		t.Run(name, func(t *testing.T) {
			f := newFakeEngine(t)
			setState := f.servePodmanState()
			f.run(here, "web", os.Getpid())
			exits := make(chan containers.Exit, 10)
			options, refresh := f.options(io.Discard), make(chan chan<- struct{})
			options.Refresh = refresh
			options.OnExits = func(all []containers.Exit) { exits <- all[0] }
			ctx, cancel := context.WithCancel(t.Context())
			var watching sync.WaitGroup
			defer watching.Wait()
			defer cancel()
			watching.Go(func() { containers.Watch(ctx, options, func([]containers.Endpoint, []containers.Refusal) {}) })

			setState("running", tt.wasReloaded)
			setState("exited", tt.stoppedByUser)
			f.Set(here, map[string]any{"State.Pid": 0, "State.Status": "exited", "State.ExitCode": 1})
			f.sendEvent(here, "die", nil)
			exit := <-exits
			// A resync inspects the container again, and must come to the same conclusion.
			for range 2 {
				done := make(chan struct{})
				refresh <- done
				<-done
			}
			for len(exits) > 0 {
				exit = <-exits
			}
			if exit.Code != 1 || exit.Stopped != tt.want {
				t.Errorf("the exit is %+v", exit)
			}
		})
	}
}

func TestAStopIsRecognizedBeforePodmanRemovesTheContainer(t *testing.T) {
	f := newFakeEngine(t)
	setState := f.servePodmanState()
	process := exec.CommandContext(t.Context(), "sleep", "600")
	if err := process.Start(); err != nil {
		t.Fatal(err)
	}
	f.run(here, "web", process.Process.Pid)
	stopped := make(chan struct{}, 1)
	options := f.options(io.Discard)
	options.OnExits = func(all []containers.Exit) {
		if all[0].Stopped {
			stopped <- struct{}{}
		}
	}
	ctx, cancel := context.WithCancel(t.Context())
	var watching sync.WaitGroup
	defer watching.Wait()
	defer cancel()
	watching.Go(func() { containers.Watch(ctx, options, func([]containers.Endpoint, []containers.Refusal) {}) })

	setState("exited", true)
	f.Remove(here)
	_ = process.Process.Kill()
	_ = process.Wait()
	select {
	case <-stopped:
	case <-time.After(20 * time.Second):
		t.Error("the exit counts as a crash")
	}
}

func TestTheExitCodeDecidesIfPodmanHasAlreadyRemovedTheContainer(t *testing.T) {
	for code, want := range map[string]bool{"0": true, "143": true, "1": false, "137": false} {
		f := newFakeEngine(t)
		f.run(here, "web", os.Getpid())
		exits, refresh := make(chan containers.Exit, 10), make(chan chan<- struct{})
		options := f.options(io.Discard)
		options.Refresh, options.OnExits = refresh, func(all []containers.Exit) { exits <- all[0] }
		resync := func() {
			done := make(chan struct{})
			refresh <- done
			<-done
		}
		ctx, cancel := context.WithCancel(t.Context())
		var watching sync.WaitGroup
		watching.Go(func() { containers.Watch(ctx, options, func([]containers.Endpoint, []containers.Refusal) {}) })
		resync()
		f.Remove(here)
		f.sendEvent(here, "die", map[string]string{"containerExitCode": code})
		exit := <-exits
		for resync(); len(exits) > 0; {
			exit = <-exits
		}
		if exit.Stopped != want {
			t.Errorf("with the code %s, the exit is %+v", code, exit)
		}
		cancel()
		watching.Wait()
	}
}
