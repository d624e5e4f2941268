package descriptors

import (
	"bytes"
	"errors"
	"log/slog"
	"net"
	"os"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"
)

func newBudget(limit int) (*Budget, *bytes.Buffer) {
	log := new(bytes.Buffer)
	return New(Options{Limit: limit, Logger: slog.New(slog.NewTextHandler(log, nil))}), log
}

func TestProbeBudgetIsTheOpenFileLimitMinusAReserve(t *testing.T) {
	for limit, want := range map[int]int{64: 32, 512: 256, 1024: 768, 100_000: 90_000} {
		if d, _ := newBudget(limit); d.Max() != want {
			t.Errorf("with a limit of %d, the budget is %d, want %d", limit, d.Max(), want)
		}
	}
	if d := New(Options{}); d.limit < 64 {
		t.Errorf("the limit of this process is %d, want at least 64", d.limit)
	}
}

func TestDialFailsWithEMFILEWhenTheBudgetIsUsedUp(t *testing.T) {
	lis, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer lis.Close()
	d, log := newBudget(6) // The budget for probes is 3.
	dial := func() (net.Conn, error) { return d.Dial(t.Context(), "tcp", lis.Addr().String()) }
	var conns []net.Conn
	for range 3 {
		conn, err := dial()
		if err != nil {
			t.Fatal(err)
		}
		conns = append(conns, conn)
	}
	for range 3 {
		if _, err := dial(); !errors.Is(err, syscall.EMFILE) || !isResourceError(err) {
			t.Errorf("a dial over the budget returned %v, want EMFILE", err)
		}
	}
	if d.Used() != 3 || d.Refused() != 3 || strings.Count(log.String(), "level=WARN") != 1 {
		t.Errorf("used %d and refused %d, want 3 of each and one warning in the log: %s", d.Used(), d.Refused(), log)
	}
	_, _ = conns[0].Close(), conns[0].Close() // Closing twice releases only one descriptor.
	conn, err := dial()
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range append(conns, conn) {
		_ = c.Close()
	}
	lis.Close()
	if _, err := dial(); err == nil || isResourceError(err) || d.Used() != 0 {
		t.Errorf("a dial to a closed port returned %v with %d in use, want a refusal and 0", err, d.Used())
	}
}

func TestNonessentialConnectionsGetAtMostAQuarterOfTheDescriptorBudget(t *testing.T) {
	d, _ := newBudget(24) // The budget is 12, of which 3 may be optional.
	var releases []func()
	for range 3 {
		release, err := d.AcquireOptional()
		if err != nil {
			t.Fatal(err)
		}
		releases = append(releases, release)
	}
	if _, err := d.AcquireOptional(); !isResourceError(err) {
		t.Errorf("the fourth AcquireOptional returned %v, want a resource error", err)
	}
	releases[0]()
	releases[0]() // The second call has no effect.
	if d.Used() != 2 {
		t.Errorf("%d descriptors are in use, want 2", d.Used())
	}
	if _, err := d.AcquireOptional(); err != nil {
		t.Error(err)
	}
}

func TestHighDescriptorUsageIsLoggedOnceAMinute(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d, log := newBudget(100)
		d.checkUsage(79, nil)
		d.checkUsage(0, os.ErrNotExist) // Some systems have no directory of open files.
		if log.Len() > 0 {
			t.Errorf("with 79 of 100 in use, the log is %s, want it empty", log)
		}
		d.checkUsage(80, nil)
		d.checkUsage(100, nil)
		d.checkUsage(0, syscall.EMFILE)
		if strings.Count(log.String(), "level=WARN") != 1 || !strings.Contains(log.String(), "used=80") {
			t.Errorf("the log is %s, want one warning with used=80", log)
		}
		time.Sleep(warnInterval)
		d.checkUsage(0, syscall.EMFILE)
		if !strings.Contains(log.String(), "used=100") {
			t.Errorf("a minute later the log is %s, want used=100", log)
		}
	})
}

func TestOpeningAFileRaisesTheDescriptorCountByOne(t *testing.T) {
	before, err := countOpenFiles()
	if err != nil {
		t.Skip("this system has no directory of open files: ", err)
	}
	f, err := os.Open(os.DevNull)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	if n, _ := countOpenFiles(); n != before+1 {
		t.Errorf("%d files are open, want one more than %d", n, before)
	}
}

// exhausted is a listener in a process without descriptors.
type exhausted struct{ net.Listener }

func (exhausted) Accept() (net.Conn, error) {
	return nil, &net.OpError{Op: "accept", Err: os.NewSyscallError("accept4", syscall.EMFILE)}
}
func (exhausted) Addr() net.Addr { return &net.TCPAddr{Port: 80} }

func TestAcceptReturnsATemporaryErrorWhenDescriptorsRunOut(t *testing.T) {
	d, log := newBudget(100)
	lis := d.Listener(exhausted{})
	for range 3 {
		_, err := lis.Accept()
		if temporary, ok := err.(interface{ Temporary() bool }); !ok || !temporary.Temporary() { // Otherwise net/http stops serving.
			t.Errorf("Accept returned %v, want a temporary error", err)
		}
	}
	if strings.Count(log.String(), "level=WARN") != 1 || !strings.Contains(log.String(), "address=:80") {
		t.Errorf("the log is %s, want one warning with the address", log)
	}
}
