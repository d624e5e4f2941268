package gossip

import (
	"bytes"
	"context"
	"errors"
	"io"
	"log/slog"
	"os"
	"os/exec"
	"runtime"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/uuid"

	"github.com/rollcall-fleet/rollcall/fleet"
)

func TestWatchdogFiresWhenACheckHangs(t *testing.T) {
	for name, c := range map[string]struct {
		hangs time.Duration // The duration of the third check.
		want  bool
	}{
		"prompt":           {0, false},
		"slow":             {watchdogMaxTicks*watchdogInterval - time.Millisecond, false},
		"much too slow":    {watchdogMaxTicks*watchdogInterval + 2*watchdogInterval, true},
		"hung for an hour": {time.Hour, true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				ctx, cancel := context.WithTimeout(t.Context(), 10*time.Minute)
				defer cancel()
				var checks atomic.Int64
				w := watchdog{interval: watchdogInterval, maxTicks: watchdogMaxTicks, check: func() {
					if checks.Add(1) == 3 {
						time.Sleep(c.hangs)
					}
				}}
				defer time.Sleep(2 * time.Hour) // This lets the hanging check return.
				start := time.Now()
				if got := w.run(ctx); got != c.want {
					t.Errorf("run returned the wrong result after %d checks: %t", checks.Load(), got)
				}
				if took := time.Since(start); c.want && took > 15*time.Second {
					t.Errorf("the watchdog fired after %s, want at most 15s", took)
				}
				if n := checks.Load(); !c.want && n < 500 {
					t.Errorf("%d checks in 10 minutes", n)
				}
			})
		})
	}
}

func TestWatchdogWaitsLongerInABusyProcess(t *testing.T) {
	for name, c := range map[string]struct {
		busy, hangs time.Duration
		want        time.Duration // When the watchdog fires, or zero for never.
	}{
		"starved":                    {busy: 110 * time.Second, hangs: 110 * time.Second},
		"deadlocked while starved":   {busy: time.Minute, hangs: time.Hour, want: 62 * time.Second},
		"deadlocked and always busy": {busy: time.Hour, hangs: time.Hour, want: 121 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				ctx, cancel := context.WithTimeout(t.Context(), 10*time.Minute)
				defer cancel()
				start := time.Now()
				w := newWatchdog(func() { time.Sleep(c.hangs - time.Since(start)) })
				w.isBusy = func() bool { return time.Since(start) < c.busy }
				defer time.Sleep(2 * time.Hour) // This lets the hanging check return.
				var got time.Duration
				if w.run(ctx) {
					got = time.Since(start)
				}
				if got != c.want {
					t.Errorf("the watchdog fired after %s, want %s", got, c.want)
				}
			})
		})
	}
}

// The check stands for a lock holder that needs more CPU time than it gets. It keeps computing for many times the
// watchdog's limit.
func TestWatchdogDoesNotMistakeARunnableGoroutineForADeadlock(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	var stop atomic.Bool
	defer stop.Store(true)
	w := newWatchdog(func() {
		for !stop.Load() {
			runtime.Gosched()
		}
	})
	w.interval = time.Millisecond
	ticks, isBusy := 0, w.isBusy
	w.isBusy = func() bool {
		if ticks++; ticks == 5*w.maxTicks {
			cancel()
		}
		return isBusy()
	}
	if w.run(ctx) {
		t.Errorf("the watchdog fired after %d ticks", ticks)
	}
}

// A process that is paused during a check finds, when it resumes, that the time limit has long passed.
func TestWatchdogDoesNotMistakeAPauseForADeadlock(t *testing.T) {
	const inside = "ROLLCALL_TEST_PAUSE"
	// The check fills most of each interval, so that a pause is likely to interrupt it.
	w := watchdog{interval: 20 * time.Millisecond, maxTicks: 20, check: func() { time.Sleep(15 * time.Millisecond) }}
	if os.Getenv(inside) != "" {
		ctx, cancel := context.WithCancel(t.Context())
		go func() {
			defer cancel()
			_, _ = io.Copy(io.Discard, os.Stdin)
		}()
		if w.run(ctx) {
			t.Error("the watchdog fired because of a pause")
		}
		return
	}
	t.Parallel()
	cmd := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^"+t.Name()+"$")
	cmd.Env = append(os.Environ(), inside+"=1")
	stdin, err := cmd.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	var out bytes.Buffer
	cmd.Stdout, cmd.Stderr = &out, &out
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	for range 3 {
		for _, s := range []os.Signal{syscall.SIGSTOP, syscall.SIGCONT} {
			if err := cmd.Process.Signal(s); err != nil {
				t.Error(err)
			}
			// Each pause, and each run between pauses, outlasts the watchdog's limit.
			time.Sleep(time.Duration(w.maxTicks+5) * w.interval)
		}
	}
	_ = stdin.Close()
	if err := cmd.Wait(); err != nil {
		t.Errorf("%v\n%s", err, out.String())
	}
}

// blockingHandler is a log handler that blocks on a message that contains text. That deadlocks memberlist, which holds
// its lock while it logs and calls its delegates.
type blockingHandler struct {
	slog.Handler
	text    string
	jammed  chan struct{} // A signal that the handler has blocked.
	release chan struct{}
}

func (j blockingHandler) Handle(ctx context.Context, r slog.Record) error {
	if strings.Contains(r.Message, j.text) {
		j.jammed <- struct{}{}
		<-j.release
	}
	return nil
}

func TestMemberlistDeadlockIsReportedAndUnblocksAllCalls(t *testing.T) {
	t.Parallel()
	handler := blockingHandler{Handler: slog.NewTextHandler(io.Discard, nil), text: "member is quarantined", jammed: make(chan struct{}, 1), release: make(chan struct{})}
	t.Cleanup(func() { close(handler.release) })
	p := open(t, Options{Logger: slog.New(handler)})
	q := open(t, Options{Seeds: seedOf(p)})
	awaitMember(t, p, q.id, hasLiveness(fleet.Alive))
	startRawMemberlist(t, q, uuid.NewString(), []byte("garbage"))
	<-handler.jammed

	self := change(p.Self())
	if _, err := p.Announce(self); err != nil { // The deadlock is not detected yet, and Announce does not block.
		t.Errorf("an announcement gives %v", err)
	}
	p.stopWatchdog()
	p.watchdogWG.Wait()
	// The default watchdog would take ten seconds.
	p.startWatchdog(watchdog{check: func() { p.memberlist.NumMembers() }, interval: 20 * time.Millisecond, maxTicks: 5})
	select {
	case err := <-p.Failed():
		if !errors.Is(err, ErrWedged) {
			t.Errorf("the pool failed with %v, want ErrWedged", err)
		}
	case <-time.After(time.Minute):
		t.Fatal("the deadlock is not reported")
	}
	ends := make(chan error, 3)
	go func() { _, err := p.Announce(change(self)); ends <- err }()
	go func() { ends <- p.Reannounce() }()
	for i := range cap(ends) {
		if i == cap(ends)-1 {
			go func() { ends <- p.Leave(t.Context()) }()
		}
		select {
		case err := <-ends:
			if !errors.Is(err, ErrWedged) {
				t.Errorf("a call on a wedged pool returns %v", err)
			}
		case <-time.After(time.Minute):
			t.Fatal("a call on a wedged pool does not return")
		}
	}
	p.Ping(t.Context(), q.id, q.Self().Gossip) // Ping must return, but its result does not matter.
	if n := len(p.Members()); n != 3 {
		t.Errorf("the pool lists %d members, want the 3 from before the deadlock", n)
	}
	if err := p.Close(); err != nil {
		t.Error(err)
	}
}
