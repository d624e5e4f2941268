package run

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"sync"
	"syscall"
	"testing/synctest"
	"time"

	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/upstream"
)

// scenario is what happens to a supervisor; times count from its start.
type scenario struct {
	lives    []programBehavior
	restart  bool
	inUnit   bool // whether systemd has started the supervisor
	register error
	signals  map[time.Duration]syscall.Signal
	cancel   time.Duration
	failed   time.Duration // of the registration
	taken    []span        // when another process answers at the address

	onCrashes func(at time.Duration, c *fleet.Crashes) // Receives each report of crashes. May be nil.
}

// programBehavior is what a program does in one attempt. Further attempts repeat the last behavior.
type programBehavior struct {
	sick  []span        // when its health check fails; it passes otherwise
	lasts time.Duration // zero: until SIGTERM
	code  int           // with which it ends by itself
	takes time.Duration // to end after SIGTERM
	child int           // a process that goes on after it
	stays bool          // also when it is swept
}

type span struct{ from, to time.Duration } // since the start of the life

// simulation plays a scenario in virtual time, and records what the supervisor does.
type simulation struct {
	scenario
	began time.Time

	mu      sync.Mutex
	journal []string
	lived   int
	now     *fakeProcess // the one that runs
	failure chan error
}

func (w *simulation) note(format string, args ...any) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.journal = append(w.journal, fmt.Sprintf("%v %s", time.Since(w.began).Round(time.Millisecond), fmt.Sprintf(format, args...)))
}

func (w *simulation) start() (process, error) {
	w.note("start")
	w.mu.Lock()
	defer w.mu.Unlock()
	s := w.lives[min(w.lived, len(w.lives)-1)]
	w.lived++
	w.now = &fakeProcess{simulation: w, programBehavior: s, began: time.Now(), ended: make(chan exitStatus, 1)}
	if s.lasts > 0 {
		w.now.endsIn(s.lasts, s.code)
	}
	return w.now, nil
}

func (w *simulation) free(context.Context) error {
	now := time.Since(w.began)
	if slices.ContainsFunc(w.taken, func(s span) bool { return s.from <= now && now < s.to }) {
		w.note("taken")
		return errors.New("another process answers")
	}
	return nil
}

func (w *simulation) check(context.Context) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	age := time.Since(w.now.began)
	if slices.ContainsFunc(w.now.sick, func(s span) bool { return s.from <= age && age < s.to }) {
		return errors.New("it is sick")
	}
	return nil
}

type fakeProcess struct {
	*simulation
	programBehavior
	began time.Time
	once  sync.Once
	ended chan exitStatus
}

func (p *fakeProcess) endsIn(d time.Duration, code int) {
	time.AfterFunc(d, func() {
		p.once.Do(func() {
			p.note("program ends")
			p.ended <- exitStatus{code, fmt.Sprint("code ", code)}
		})
	})
}

func (p *fakeProcess) pid() int                { return 1 }
func (p *fakeProcess) done() <-chan exitStatus { return p.ended }
func (p *fakeProcess) kill()                   { p.note("kill"); p.endsIn(0, 137) }

func (p *fakeProcess) signal(s os.Signal) {
	p.note("%s", s)
	if s == syscall.SIGTERM {
		p.endsIn(p.takes, 0)
	}
}

func (p *fakeProcess) survivingOrphanPID() int {
	synctest.Wait() // for other goroutines, as the real one gives them time
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.child
}

// stopGroup takes a moment, so that other goroutines can run.
func (p *fakeProcess) stopGroup(time.Duration) {
	time.Sleep(time.Millisecond)
	p.note("sweep")
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.stays {
		p.child = 0
	}
}

type fakeRegistration struct{ *simulation }

func (r fakeRegistration) SetHealth(health fleet.Health) error {
	r.note("publish %s", health)
	return nil
}

func (r fakeRegistration) SetUnhealthy(string) error { return r.SetHealth(fleet.Unhealthy) }

func (r fakeRegistration) ReportCrashes(c *fleet.Crashes) error {
	if r.onCrashes != nil {
		r.onCrashes(time.Since(r.began), c)
	}
	return nil
}

func (r fakeRegistration) Drain(ctx context.Context) error {
	r.note("drain")
	select {
	case <-time.After(drainTime):
		r.note("drained")
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (r fakeRegistration) DrainApplication(ctx context.Context) error { return r.Drain(ctx) }

func (fakeRegistration) Joined() <-chan struct{} {
	joined := make(chan struct{})
	close(joined)
	return joined
}

func (fakeRegistration) EDSServers() int         { return 0 }
func (fakeRegistration) Ready() <-chan struct{}  { return nil }
func (fakeRegistration) Status() upstream.Status { return upstream.Status{} }

func (fakeRegistration) SplitChanged() <-chan struct{} { return nil }

func (r fakeRegistration) Failed() <-chan error { return r.failure }
func (r fakeRegistration) Close() error         { r.note("leave"); return nil }
