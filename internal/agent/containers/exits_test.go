package containers

import (
	"syscall"
	"testing"
	"time"
)

func TestOnlyTheExitCodeOfSIGTERMShowsADeliberateStop(t *testing.T) {
	for code, want := range map[int]bool{143: true, 137: false, 1: false, 0: false} {
		c := recordedContainer(t, "published")
		c.State.Pid, c.State.ExitCode = 0, code
		if got := exitOf(c).Stopped; got != want {
			t.Errorf("exit code %d counts as a stop: %t", code, got)
		}
	}
}

func TestPastSignalExplainsAnExitButLeavesARunningContainerInService(t *testing.T) {
	for _, running := range []bool{true, false} {
		c := recordedContainer(t, "published")
		if !running {
			c.State.Pid, c.State.ExitCode = 0, 2
		}
		var table containerTable
		table.put(c, home)
		table.recordPastSignal(c.ID, int(syscall.SIGTERM), c.startedAt().Add(time.Second))
		if running && !table.snapshot(time.Now()).endpoints[0].Ready {
			t.Error("the running container is out of service")
		}
		if !running && !table.exits.list[0].Stopped {
			t.Error("the exit counts as a crash")
		}
	}
}

func TestEventIsReplayedIfItPrecedesTheStream(t *testing.T) {
	connected := time.Now().Round(0)
	for name, tt := range map[string]struct {
		sent, now time.Duration // Relative to connected.
		want      bool
	}{
		"earlier":            {-time.Minute, 0, true},
		"live":               {time.Second, time.Second, false},
		"clock was set back": {-time.Minute, -time.Minute, false},
	} {
		e := event{TimeNano: connected.Add(tt.sent).UnixNano()}
		if got := e.isReplayed(connected, connected.Add(tt.now)); got != tt.want {
			t.Errorf("%s: got %t", name, got)
		}
	}
}
