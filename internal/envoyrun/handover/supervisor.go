package handover

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"slices"
	"sync"
	"syscall"
	"time"
)

// Limits restrict the generations of a supervisor. All must be above zero.
type Limits struct {
	Start  time.Duration // How long a successor may take to become ready. The first generation has no limit.
	Obey   time.Duration // How long a generation may take to stop listening, or to quit.
	Linger time.Duration // How long a retired generation may keep its connections.
	MaxOld int           // How many retired generations may run at once.
}

// Options configure Supervise.
type Options struct {
	Socket string   // The path of the Unix socket for Reload.
	Path   string   // The binary of a generation, which must call Join.
	Args   []string // Its arguments, without its name.
	Limits
	// Signals causes a reload for each signal, whose result is only logged. It may be nil.
	Signals <-chan os.Signal
	// SkipDrain makes the generations quit at once if it is closed while they are stopping. It may be nil.
	SkipDrain <-chan struct{}
	Logger    *slog.Logger
}

// signalDelay postpones the reload after a signal. systemd signals a unit's processes until it finds no new one, and would
// kill a successor that does not ignore the signal yet.
const signalDelay = 200 * time.Millisecond

// supervisor is used only by the goroutine that runs Supervise.
type supervisor struct {
	Options
	current *child
	old     []*child // The retired generations, oldest first. Some may have exited.
	running sync.WaitGroup
}

// Supervise runs a generation, and replaces it at each Reload. When ctx is done, all generations get SIGTERM. If the current
// one exits by itself, the others must quit at once, because nothing listens until the supervisor has been restarted.
//
// Supervise returns when all generations have exited. The error is an *exec.ExitError if the current one has failed.
func Supervise(ctx context.Context, o Options) error {
	listener, err := listenForReloads(o.Socket)
	if err != nil {
		return fmt.Errorf("open the socket for reloads, which needs a path of its own in a writable directory: %w", err)
	}
	s := &supervisor{Options: o}
	defer s.running.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	requests := make(chan link)
	s.running.Go(func() { acceptReloads(ctx, listener, requests) })
	if s.current, err = s.start(message{Kind: kindFirst}); err != nil {
		return err
	}
	var signalled <-chan time.Time
	for {
		select {
		case requester := <-requests:
			answerReload(requester, s.reload(ctx))
		case <-o.Signals:
			signalled = time.After(signalDelay)
		case <-signalled:
			_ = s.reload(ctx) // It has logged the error.
		case <-ctx.Done():
			s.drainAll()
			return s.quitAll()
		case <-s.current.exited:
			return s.quitAll()
		}
	}
}

func (s *supervisor) start(greeting message) (*child, error) {
	c, err := startChild(s.Options)
	if err != nil {
		return nil, err
	}
	s.running.Go(func() { c.run(greeting) })
	return c, nil
}

// reload starts a successor. The first of these events decides what happens:
//
//	The successor is ready       It becomes the current generation, and the previous one retires.
//	It says that it has failed   It retires, because it may have accepted connections.
//	It exits                     Nothing changes.
//	It takes too long            It quits.
//	The supervisor has to exit   It quits.
func (s *supervisor) reload(ctx context.Context) (err error) {
	s.Logger.Info("reloading")
	defer func() {
		if err != nil {
			s.Logger.Error("reload failed", "err", err)
		}
	}()
	const unchanged = "the old process keeps running, because the new one"
	const tooMany = "there are too many old processes"
	next, err := s.start(s.current.successorGreeting())
	if err != nil {
		return fmt.Errorf("%s cannot be started: %w", unchanged, err)
	}
	select {
	case verdict := <-next.verdict:
		if verdict.Kind == kindFailed {
			s.retire(next)
			if len(s.old) > s.MaxOld { // A failed reload must not cost an older generation its connections.
				s.dismiss(next, tooMany)
			}
			return fmt.Errorf("%s cannot serve: %s", unchanged, verdict.Reason)
		}
		previous := s.current
		s.current = next
		s.retire(previous)
		if len(s.old) > s.MaxOld {
			s.dismiss(s.old[0], tooMany)
		}
		s.Logger.Info("new process has taken over", "pid", next.pid(), "previous", previous.pid())
		return nil
	case <-next.exited:
		return fmt.Errorf("%s has exited (%s): see its log", unchanged, next.cmd.ProcessState)
	case <-time.After(s.Start):
		err = fmt.Errorf("%s was not ready within %s: see its log", unchanged, s.Start)
	case <-s.current.exited:
		err = errors.New("the old process has exited in the meantime: see its log")
	case <-ctx.Done():
		err = errors.New("the process is stopping")
	}
	next.quit()
	<-next.exited
	return err
}

// retire adds c to the old generations, and returns once it no longer listens.
func (s *supervisor) retire(c *child) {
	c.link.send(message{Kind: kindRetire})
	select {
	case <-c.retired:
	case <-c.exited:
	case <-time.After(s.Obey):
		s.dismiss(c, "it has not closed its listeners")
	}
	s.running.Go(func() {
		select {
		case <-c.exited:
		case <-time.After(s.Linger):
			s.dismiss(c, "they are still open after "+s.Linger.String())
		}
	})
	s.old = slices.DeleteFunc(append(s.old, c), (*child).hasExited)
}

// dismiss makes an old generation quit, and waits for it.
func (o Options) dismiss(c *child, reason string) {
	o.Logger.Info("closing the connections of an old process", "pid", c.pid(), "reason", reason)
	c.quit()
	<-c.exited
}

func (s *supervisor) all() []*child { return append(slices.Clip(s.old), s.current) }

// drainAll sends SIGTERM, and waits until all generations have exited or SkipDrain is closed. Each limits its own drain.
func (s *supervisor) drainAll() {
	for _, c := range s.all() {
		_ = c.cmd.Process.Signal(syscall.SIGTERM) // It may have exited.
	}
	for _, c := range s.all() {
		select {
		case <-c.exited:
		case <-s.SkipDrain:
		}
	}
}

// quitAll makes all generations quit, and returns how the current one has exited.
func (s *supervisor) quitAll() error {
	for _, c := range s.all() {
		c.quit()
	}
	<-s.current.exited
	return s.current.err
}
