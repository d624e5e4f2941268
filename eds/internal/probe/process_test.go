package probe

import (
	"bufio"
	"context"
	"flag"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/netip"
	"os"
	"os/exec"
	"os/signal"
	"runtime"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/google/uuid"

	"github.com/rollcall-fleet/rollcall/eds/internal/probe/descriptors"
	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/testutil/leakcheck"
)

// roleEnv makes the test binary run as a child process with the given role.
const roleEnv = "PROBE_TEST_ROLE"

func TestMain(m *testing.M) {
	role, arg, _ := strings.Cut(os.Getenv(roleEnv), " ")
	var err error
	switch role {
	case "":
		// With several CPUs, the race detector of Go 1.26 sometimes crashes in a synctest bubble that has many timers. With
		// one CPU, it finds the same races.
		runtime.GOMAXPROCS(1)
		_ = flag.Set("test.parallel", "16") // The parallel tests wait for sockets, and need little CPU time.
		leakcheck.Main(m)
	case "member":
		err = runMember(uuid.MustParse(arg))
	case "servers":
		err = runServers(arg)
	case "prober":
		err = runProber(arg)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

// process is a child in one of the roles.
type process struct {
	*exec.Cmd
	out *bufio.Scanner
}

// start starts a child process, which is killed when the test finishes.
func start(t testing.TB, role, arg string) *process {
	t.Helper()
	cmd := exec.Command(os.Args[0])
	cmd.Env = append(os.Environ(), roleEnv+"="+role+" "+arg)
	cmd.Stderr = os.Stderr
	stdin, err := cmd.StdinPipe() // The child exits when its standard input is closed.
	if err != nil {
		t.Fatal(err)
	}
	stdout, err := cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		stdin.Close()
		cmd.Process.Kill()
		cmd.Wait()
	})
	return &process{cmd, bufio.NewScanner(stdout)}
}

// line returns the next line that the child writes. It kills a child that writes nothing in time.
func (p *process) line(t testing.TB) string {
	t.Helper()
	timeout := time.AfterFunc(waitLimit, func() { p.Process.Kill() })
	defer timeout.Stop()
	if !p.out.Scan() {
		t.Fatalf("the child exited, or wrote no line within %v (read error: %v)", waitLimit, p.out.Err())
	}
	return p.out.Text()
}

func (p *process) signal(t testing.TB, sig syscall.Signal) {
	t.Helper()
	if err := p.Process.Signal(sig); err != nil {
		t.Fatal(err)
	}
}

// suspend sends SIGSTOP and waits until the child has stopped, because signals are delivered asynchronously.
func (p *process) suspend(t testing.TB) {
	t.Helper()
	p.signal(t, syscall.SIGSTOP)
	var status syscall.WaitStatus
	if _, err := syscall.Wait4(p.Process.Pid, &status, syscall.WUNTRACED, nil); err != nil || status.Exited() {
		t.Fatalf("the child did not stop: status %#x, error %v", status, err)
	}
}

// untilStdinEnds blocks until the parent exits or closes the pipe.
func untilStdinEnds() { io.Copy(io.Discard, os.Stdin) }

// startMember starts a child with a serving port and a gossip port, which looks like a member to the prober.
func startMember(t testing.TB, id uuid.UUID) (*process, Target) {
	t.Helper()
	p := start(t, "member", id.String())
	var port, gossip netip.AddrPort
	for _, to := range []*netip.AddrPort{&port, &gossip} {
		addr, err := netip.ParseAddrPort(p.line(t))
		if err != nil {
			t.Fatal(err)
		}
		*to = addr
	}
	return p, Target{ID: id, Addr: port, Kind: fleet.ProbeHTTP, Path: "/healthz", Gossip: gossip}
}

// runMember imitates a member whose death is as hard to detect as possible. The kernel closes descriptors in numerical
// order, so a kill closes the accepted connections first, then the serving port, and the gossip port last.
func runMember(id uuid.UUID) error {
	var low []*os.File
	for range 16 {
		f, err := os.Open(os.DevNull)
		if err != nil {
			return err
		}
		low = append(low, f)
	}
	serving, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return err
	}
	gossip, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return err
	}
	for _, f := range low {
		f.Close()
	}
	go acceptAndDiscard(gossip)
	go http.Serve(serving, healthHandler(id))
	fmt.Printf("%s\n%s\n", serving.Addr(), gossip.Addr())
	untilStdinEnds()
	return nil
}

// acceptAndDiscard accepts connections and never responds.
func acceptAndDiscard(ln net.Listener) {
	for {
		conn, err := ln.Accept()
		if err != nil {
			return
		}
		go func() {
			io.Copy(io.Discard, conn)
			conn.Close()
		}()
	}
}

func healthHandler(id uuid.UUID) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set(fleet.IDHeader, id.String())
		io.WriteString(w, "ok")
	})
}

// runServers serves health checks on many ports, as cheaply as it can.
func runServers(arg string) error {
	n, err := strconv.Atoi(arg)
	if err != nil {
		return err
	}
	out := bufio.NewWriter(os.Stdout)
	for range n {
		ln, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			return err
		}
		go serveCheaply(ln)
		fmt.Fprintln(out, ln.Addr())
	}
	if err := out.Flush(); err != nil {
		return err
	}
	untilStdinEnds()
	return nil
}

// serveCheaply treats each read as one request, without parsing it.
func serveCheaply(ln net.Listener) {
	response := []byte("HTTP/1.1 200 OK\r\nContent-Length: 2\r\nContent-Type: text/plain; charset=utf-8\r\n" +
		"Date: Thu, 01 Jan 2026 00:00:00 GMT\r\n" + fleet.IDHeader + ": " + ownID.String() + "\r\n\r\nok")
	for {
		conn, err := ln.Accept()
		if err != nil {
			return
		}
		go func() {
			defer conn.Close()
			buf := make([]byte, 512)
			for {
				if _, err := conn.Read(buf); err != nil {
					return
				}
				if _, err := conn.Write(response); err != nil {
					return
				}
			}
		}()
	}
}

// beProber probes the address it is given and prints each verdict. It prints "woke" once, for the first pause
// after the first verdict. Earlier pauses are ignored, because a busy machine can starve a starting process.
func runProber(arg string) error {
	addr, err := netip.ParseAddrPort(arg)
	if err != nil {
		return err
	}
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	p := New(Options{Dial: descriptors.New(descriptors.Options{Logger: slog.New(slog.DiscardHandler)}).Dial}) // An EDS server dials this way.
	p.Watch(sortedTargets([]Target{{Addr: addr, Kind: fleet.ProbeHTTP, Path: "/"}}))
	go func() {
		untilStdinEnds()
		stop()
	}()
	go p.Run(ctx)
	var last Verdict
	var firstVerdict time.Time
	woke := false
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-p.Changed():
		}
		for _, e := range p.allEvidence() {
			if e.Verdict != last {
				if firstVerdict.IsZero() {
					firstVerdict = time.Now()
				}
				last = e.Verdict
				fmt.Println(last)
			}
		}
		if !woke && !firstVerdict.IsZero() && p.ResumedAt().After(firstVerdict) {
			woke = true
			fmt.Println("woke")
		}
	}
}
