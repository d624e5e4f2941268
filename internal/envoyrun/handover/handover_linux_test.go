package handover_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/internal/envoyrun/handover"
)

const patience = time.Minute

// The test binary is also the generation.
func TestMain(m *testing.M) {
	if !handover.IsGeneration() {
		os.Exit(m.Run())
	}
	if err := runPuppet(os.Args[1]); err != nil {
		os.Exit(7)
	}
}

// runPuppet is a generation that tells the test at address what happens to it, and does what the test says.
func runPuppet(address string) error {
	terminated := make(chan os.Signal, 1)
	signal.Notify(terminated, syscall.SIGTERM)
	g, err := handover.Join()
	if err != nil {
		return err
	}
	defer g.Close()
	var number int
	test, err := net.Dial("tcp", address)
	if err := errors.Join(err, g.ReadNote(&number)); err != nil {
		return err
	}
	if err := g.LeaveNote(number + 1); err != nil {
		return err
	}
	fmt.Fprintf(test, "successor=%t,note=%d\n", g.IsSuccessor(), number)
	go func() { <-terminated; fmt.Fprintln(test, "sigterm") }()
	go func() { <-g.Retire(); fmt.Fprintln(test, "retire") }()
	go func() { <-g.Quit(); fmt.Fprintln(test, "quit") }()
	for {
		var order string
		_, _ = fmt.Fscanln(test, &order)
		switch order {
		case "ready":
			g.ReportReady()
		case "fail":
			g.ReportFailure(errors.New("no listener"))
		case "retired":
			g.ReportRetired()
		case "crash":
			return errors.New("crashed")
		default:
			return nil
		}
	}
}

type puppet struct {
	t        *testing.T
	conn     net.Conn
	greeting string
}

func (p puppet) do(order string) { fmt.Fprintln(p.conn, order) }

func (p puppet) next() (event string) {
	p.t.Helper()
	_, err := fmt.Fscanln(p.conn, &event)
	if errors.Is(err, io.EOF) {
		return "gone"
	}
	check(p.t, err)
	return event
}

func (p puppet) expect(want string) {
	p.t.Helper()
	if got := p.next(); got != want {
		p.t.Fatalf("the generation's next event is %q, want %q", got, want)
	}
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

type fixture struct {
	t *testing.T
	handover.Options
	puppets *net.TCPListener
	stop    func()
	wait    func() error
}

func newFixture(t *testing.T) *fixture {
	t.Parallel()
	puppets, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
	check(t, err)
	check(t, puppets.SetDeadline(time.Now().Add(patience)))
	dir, err := os.MkdirTemp("", "handover") // The path of t.TempDir is too long for a socket.
	check(t, err)
	t.Cleanup(func() { check(t, errors.Join(puppets.Close(), os.RemoveAll(dir))) })
	self, err := os.Executable()
	check(t, err)
	path := filepath.Join(dir, "binary")
	check(t, os.Symlink(self, path))
	return &fixture{t: t, puppets: puppets,
		Socket: filepath.Join(dir, "reload"),
		Path:   path,
		Args:   []string{puppets.Addr().String()},
		Start:  time.Hour, Obey: time.Hour, Linger: time.Hour, MaxOld: 2,
		Logger: slog.New(slog.DiscardHandler)}
}

// supervise starts the supervisor, and returns the first generation.
func (f *fixture) supervise() puppet {
	ctx, stop := context.WithCancel(f.t.Context())
	f.stop = stop
	f.wait = inBackground(func() error { return handover.Supervise(ctx, f.Options) })
	f.t.Cleanup(func() { _ = f.wait() })
	return f.accept()
}

func inBackground(run func() error) (wait func() error) {
	result := make(chan error, 1)
	go func() { result <- run() }()
	return sync.OnceValue(func() error { return <-result })
}

func (f *fixture) accept() puppet {
	conn, err := f.puppets.Accept()
	check(f.t, err)
	f.t.Cleanup(func() { _ = conn.Close() })
	check(f.t, conn.SetDeadline(time.Now().Add(patience)))
	p := puppet{t: f.t, conn: conn}
	p.greeting = p.next()
	return p
}

func (f *fixture) reload() error { return handover.Reload(f.t.Context(), f.Socket) }

func (f *fixture) beginReload() (next puppet, result func() error) {
	result = inBackground(f.reload)
	return f.accept(), result
}

func (f *fixture) replace(old puppet) puppet {
	f.t.Helper()
	next, result := f.beginReload()
	next.do("ready")
	old.expect("retire")
	old.do("retired")
	check(f.t, result())
	return next
}

func requireError(t *testing.T, err error, want string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), want) {
		t.Fatalf("got the error %v, want %q", err, want)
	}
}

func TestFailedReloadsLeaveTheCurrentGenerationAndItsNote(t *testing.T) {
	f := newFixture(t)
	first := f.supervise()
	if first.greeting != "successor=false,note=0" {
		t.Errorf("the first generation says %s", first.greeting)
	}
	current := f.replace(first)

	crashed, result := f.beginReload()
	crashed.do("crash")
	requireError(t, result(), "exit status 7")

	failed, result := f.beginReload()
	failed.do("fail")
	failed.expect("retire")
	failed.do("exit")
	requireError(t, result(), "no listener")

	check(t, os.Rename(f.Path, f.Path+".away"))
	requireError(t, f.reload(), "cannot be started")
	check(t, os.Rename(f.Path+".away", f.Path))

	next := f.replace(current)
	if next.greeting != crashed.greeting || strings.HasSuffix(next.greeting, "note=0") {
		t.Errorf("a successor says %s before the failures, and %s after them", crashed.greeting, next.greeting)
	}
}

// The script spells out the protocol, because a supervisor must understand generations of other releases.
func TestGenerationOfAnotherReleaseCanTakeOver(t *testing.T) {
	f := newFixture(t)
	first := f.supervise()
	check(t, os.Remove(f.Path))
	check(t, os.Symlink(mustAbs(t, "testdata/generation.sh"), f.Path))
	result := inBackground(f.reload)
	first.expect("retire")
	first.do("exit")
	check(t, result())
	for range f.MaxOld + 1 {
		check(t, f.reload())
	}
}

func mustAbs(t *testing.T, path string) string {
	path, err := filepath.Abs(path)
	check(t, err)
	return path
}

func TestSuccessorThatNeverBecomesReadyIsKilled(t *testing.T) {
	f := newFixture(t)
	f.Start, f.Obey = time.Millisecond, time.Millisecond
	first := f.supervise()
	requireError(t, f.reload(), "not ready within 1ms")
	f.stop()
	first.expect("sigterm")
}

func TestOldGenerationThatKeepsListeningIsKilled(t *testing.T) {
	f := newFixture(t)
	f.Obey = 10 * time.Millisecond
	old := f.supervise()
	next, result := f.beginReload()
	next.do("ready")
	check(t, result())
	_, err := io.ReadAll(old.conn)
	check(t, err)
}

func TestOldGenerationQuitsWhenItsTimeIsUp(t *testing.T) {
	f := newFixture(t)
	f.Linger = 300 * time.Millisecond
	old := f.supervise()
	began := time.Now()
	f.replace(old)
	old.expect("quit")
	if got := time.Since(began); got < f.Linger {
		t.Errorf("it was given %s, want %s", got, f.Linger)
	}
}

func TestOnlyTheOldestGenerationQuitsAtTheLimit(t *testing.T) {
	f := newFixture(t)
	first := f.supervise()
	second := f.replace(first)
	third := f.replace(second)
	failed, result := f.beginReload()
	failed.do("fail")
	failed.expect("retire")
	failed.do("retired")
	failed.expect("quit") // It does not displace the oldest.
	failed.do("exit")
	requireError(t, result(), "no listener")

	fourth, result := f.beginReload()
	fourth.do("ready")
	third.expect("retire")
	third.do("retired")
	first.expect("quit")
	first.do("exit")
	check(t, result())
	f.stop()
	for _, p := range []puppet{second, third, fourth} {
		p.expect("sigterm")
	}
}

func TestStopDrainsEveryGenerationUntilTheDrainIsSkipped(t *testing.T) {
	f := newFixture(t)
	skipDrain := make(chan struct{})
	f.SkipDrain = skipDrain
	old := f.supervise()
	current := f.replace(old)
	candidate, result := f.beginReload()
	f.stop()
	candidate.expect("quit")
	candidate.do("exit")
	requireError(t, result(), "stopping")
	old.expect("sigterm")
	current.expect("sigterm")
	close(skipDrain)
	for _, p := range []puppet{old, current} {
		p.expect("quit")
		p.do("exit")
	}
	check(t, f.wait())
}

func TestOnlyACrashOfTheCurrentGenerationEndsTheSupervisor(t *testing.T) {
	f := newFixture(t)
	first := f.supervise()
	second := f.replace(first)
	first.do("crash")
	f.replace(second).do("crash")
	second.expect("quit")
	second.do("exit")
	if exit, ok := errors.AsType[*exec.ExitError](f.wait()); !ok || exit.ExitCode() != 7 {
		t.Errorf("got %v, want the generation's exit code", f.wait())
	}
}

func TestSocketIsReplacedOnlyIfItIsAbandoned(t *testing.T) {
	f := newFixture(t)
	check(t, os.WriteFile(f.Socket, nil, 0o600))
	requireError(t, handover.Supervise(t.Context(), f.Options), "in use")
	check(t, os.Remove(f.Socket))

	check(t, syscall.Mknod(f.Socket, syscall.S_IFSOCK|0o600, 0))
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if err := handover.Reload(ctx, f.Socket); !errors.Is(err, handover.ErrNoSupervisor) {
		t.Errorf("a reload without a supervisor returns %v", err)
	}

	first := f.supervise()
	requireError(t, handover.Supervise(t.Context(), f.Options), "in use")
	f.replace(first)
}

func TestPortIsAvailableOnlyIfItsOwnerSharesIt(t *testing.T) {
	shared, err := handover.Listen(netip.MustParseAddrPort("127.0.0.1:0"))
	check(t, err)
	defer shared.Close()
	check(t, handover.CheckPort(netip.MustParseAddrPort(shared.Addr().String())))

	exclusive, err := net.Listen("tcp", "127.0.0.1:0")
	check(t, err)
	defer exclusive.Close()
	if err := handover.CheckPort(netip.MustParseAddrPort(exclusive.Addr().String())); !errors.Is(err, syscall.EADDRINUSE) {
		t.Errorf("got %v, want EADDRINUSE", err)
	}
}
