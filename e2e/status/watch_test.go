package status

import (
	"bufio"
	"bytes"
	"encoding/json"
	"errors"
	"io"
	"os/exec"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

// piped is a `rollcall watch` that writes into a pipe.
type piped struct {
	t      *testing.T
	cmd    *exec.Cmd
	out    io.ReadCloser
	lines  chan string // closed after the last line
	stderr bytes.Buffer
}

func startWatch(h *harness.Fleet, args ...string) *piped {
	h.T.Helper()
	p := &piped{t: h.T, lines: make(chan string, 10_000)}
	p.cmd = exec.CommandContext(harness.ContextFor(h.T, 2*harness.Timeout), harness.Binary, append([]string{"watch", "--server", "http://" + h.Addresses.HTTP}, args...)...)
	p.cmd.Stderr = &p.stderr
	p.out = must.Get(p.cmd.StdoutPipe())(h.T)
	must.NoError(h.T, p.cmd.Start())
	h.T.Cleanup(func() { _ = p.cmd.Process.Kill() })
	go func() {
		defer close(p.lines)
		for r := bufio.NewReader(p.out); ; {
			line, err := r.ReadString('\n')
			if err != nil && line == "" {
				return
			}
			p.lines <- line // also a last line without a line break
		}
	}()
	return p
}

// line waits for the next line that contains each of the parts.
func (p *piped) line(parts ...string) string {
	p.t.Helper()
	for timeout := time.After(harness.Timeout); ; {
		select {
		case line, ok := <-p.lines:
			if !ok {
				p.t.Fatalf("it ended before a line with %q: %s", parts, p.stderr.String())
			}
			if harness.ContainsAll(line, parts) {
				return line
			}
		case <-timeout:
			p.t.Fatalf("no line with %q", parts)
		}
	}
}

// wait returns its exit code.
func (p *piped) wait() syscall.WaitStatus {
	p.t.Helper()
	var exit *exec.ExitError
	if err := p.cmd.Wait(); err != nil && !errors.As(err, &exit) {
		p.t.Fatal(err)
	}
	return p.cmd.ProcessState.Sys().(syscall.WaitStatus)
}

// watched is a fleet with one upstream. The server coalesces changes in quick succession, so a test must read the events
// of one change before it makes the next.
type watched struct {
	*harness.Fleet
	one *localfleet.Upstream
}

func newWatched(t *testing.T) watched {
	t.Helper()
	h := harness.New(t)
	h.AddEDS()
	w := watched{h, h.AddUpstream()}
	w.AwaitListed(w.one)
	return w
}

func (w watched) drainOne() {
	w.T.Helper()
	w.RequestOverride(200, "PATCH", w.one.ID, `{"state":"drain","reason":"disk"}`)
}

// stop sends a signal, and returns the remaining output.
func (p *piped) stop(sig syscall.Signal) (rest []string) {
	p.t.Helper()
	must.NoError(p.t, p.cmd.Process.Signal(sig))
	for line := range p.lines {
		rest = append(rest, line)
	}
	if status := p.wait(); status.ExitStatus() != 0 || p.stderr.Len() > 0 {
		p.t.Errorf("%s: exit code %d: %s", sig, status.ExitStatus(), p.stderr.String())
	}
	return rest
}

func TestWatchWritesALineForEachChangeIntoAPipe(t *testing.T) {
	harness.Parallel(t)
	for _, sig := range []syscall.Signal{syscall.SIGINT, syscall.SIGTERM} {
		w := newWatched(t)
		p := startWatch(w.Fleet)
		p.line("endpoint is ", w.Service, localfleet.LoopbackAddr(w.one.Port), w.one.ID[:8], "up, weight 1")
		two := w.AddUpstream()
		p.line("endpoint added ", w.Service, localfleet.LoopbackAddr(two.Port), two.ID[:8], "up, weight 1")
		w.drainOne()
		p.line("override added ", w.Service, w.one.ID, "drain", "disk")
		p.line("endpoint changed ", w.Service, localfleet.LoopbackAddr(w.one.Port), w.one.ID[:8]+" out")
		two.Kill()
		p.line("endpoint changed ", localfleet.LoopbackAddr(two.Port), two.ID[:8], "down: its ports refuse connections") // it stays listed while none is served
		for _, line := range p.stop(sig) {
			if !strings.HasSuffix(line, "\n") {
				t.Errorf("the last line is cut off: %q", line)
			}
		}
	}
}

func TestWatchWritesAJSONObjectInEachLine(t *testing.T) {
	harness.Parallel(t)
	w := newWatched(t)
	p := startWatch(w.Fleet, "-o", "json")
	type object struct {
		Event, ID string
		Data      struct {
			Change, ID, Host, State string
			Served                  bool
		}
		State map[string]localfleet.Service
	}
	decode := func(line string) (o object) {
		t.Helper()
		must.NoError(t, json.Unmarshal([]byte(line), &o))
		return o
	}
	begins := decode(p.line())
	if hosts := begins.State[w.Service].Hosts; begins.Event != "reset" || len(hosts) != 1 || hosts[0].ID != w.one.ID {
		t.Errorf("it begins with %+v", begins)
	}
	awaitEvent := func(is func(object) bool) {
		t.Helper()
		for o := decode(p.line()); !is(o); o = decode(p.line()) {
			if o.Event != "progress" && (o.ID == "" || o.Data.Change == "") {
				t.Errorf("an event that says little: %+v", o)
			}
		}
	}
	two := w.AddUpstream()
	awaitEvent(func(o object) bool { return o.Event == "member" && o.Data.Change == "added" && o.Data.ID == two.ID })
	awaitEvent(func(o object) bool { return o.Event == "endpoint" && o.Data.ID == two.ID && o.Data.Served })
	w.drainOne()
	awaitEvent(func(o object) bool {
		return o.Event == "override" && o.Data.Host == w.one.ID && o.Data.State == "drain"
	})
	awaitEvent(func(o object) bool { return o.Event == "endpoint" && o.Data.ID == w.one.ID && !o.Data.Served })
	two.Kill()
	awaitEvent(func(o object) bool { return o.Event == "endpoint" && o.Data.ID == two.ID && !o.Data.Served })
	for _, line := range p.stop(syscall.SIGTERM) {
		decode(line)
	}
}

// As in `rollcall watch | head -1`: it exits at the next change, without an error.
func TestWatchEndsWhenThePipeIsClosed(t *testing.T) {
	harness.Parallel(t)
	for _, args := range [][]string{nil, {"-o", "json"}} {
		w := newWatched(t)
		p := startWatch(w.Fleet, args...)
		p.line(w.one.ID[:8])
		must.NoError(t, p.out.Close())
		w.RequestOverride(200, "PATCH", w.one.ID, `{"state":"drain"}`)
		if status := p.wait(); !status.Signaled() || status.Signal() != syscall.SIGPIPE || p.stderr.Len() > 0 {
			t.Errorf("%v: it ends with %v: %s", args, status, p.stderr.String())
		}
	}
}
