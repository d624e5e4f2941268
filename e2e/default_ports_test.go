package e2e

import (
	"context"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/internal/localfleet"
	"github.com/rollcall-fleet/rollcall/internal/testutil/prereq"
)

// defaultPorts is held by the test that uses rollcall's default ports.
var defaultPorts sync.Mutex

// acquireDefaultPorts waits until no other test uses rollcall's default ports, and requires that no other process does.
func acquireDefaultPorts(t *testing.T) localfleet.Addresses {
	t.Helper()
	t.Parallel()
	defaultPorts.Lock()
	t.Cleanup(defaultPorts.Unlock)
	startQueue.begin(t) // it has waited, and others wait for it
	a := localfleet.DefaultAddresses()
	err := a.CheckFree()
	for end := time.Now().Add(waitTimeout); err != nil && time.Now().Before(end); err = a.CheckFree() {
		time.Sleep(50 * time.Millisecond) // This paces the poll while an earlier test's Envoy exits.
	}
	if err != nil {
		prereq.Missing(t, "this test needs rollcall's default ports; stop the process that uses them: %v", err)
	}
	return a
}

// terminal runs command lines as typed in a shell. It has a home directory of its own, which is
// also the working directory, with rollcall in the PATH.
func terminal(t *testing.T, home, line string) *localfleet.Process {
	t.Helper()
	p := mustFunc(localfleet.Start(localfleet.Command{
		Name: line, Path: "/bin/sh", Args: []string{"-c", "exec " + line}, Dir: home,
		Env: []string{
			"HOME=" + home, "TMPDIR=" + home, "XDG_STATE_HOME=", "ENVOY=" + envoyPath,
			"PATH=" + filepath.Dir(binary) + ":" + os.Getenv("PATH"),
		},
		LogFile: mustFunc(logFile())(t),
	}))(t)
	t.Cleanup(func() {
		p.Kill()
		if t.Failed() {
			t.Logf("the last lines of %s:\n%s", line, p.Tail(25))
		}
		os.Remove(p.LogFile)
	})
	return p
}

// logFile creates an empty file for one process.
func logFile() (string, error) {
	f, err := os.CreateTemp(filepath.Dir(binary), "terminal-*.log")
	if err != nil {
		return "", err
	}
	return f.Name(), f.Close()
}

func TestFourTerminals(t *testing.T) {
	a, home := acquireDefaultPorts(t), t.TempDir()
	eds := terminal(t, home, "rollcall eds")
	first := terminal(t, home, "rollcall upstream -p 8081")
	proxy := terminal(t, home, "rollcall envoy run")
	client := localfleet.NewClient("localhost:10000", false)
	ids := make(map[string]bool)
	collect := func(want int) func(context.Context) error {
		return func(ctx context.Context) error {
			answer := client.Get(ctx)
			if err := answer.Failure(); err != nil {
				return err
			}
			if answer.Header.Get("Server") != "envoy" {
				t.Errorf("header server is %q", answer.Header.Get("Server"))
			}
			ids[answer.ID()] = true
			if len(ids) < want {
				return context.DeadlineExceeded
			}
			return nil
		}
	}
	if err := proxy.Await(testContext(t, waitTimeout), collect(1)); err != nil {
		t.Fatal(err)
	}
	second := terminal(t, home, "rollcall upstream -p 8082")
	third := terminal(t, home, "rollcall upstream -p 8083")
	if err := proxy.Await(testContext(t, waitTimeout), collect(3)); err != nil {
		t.Fatal(err)
	}
	for _, p := range []*localfleet.Process{proxy, third, second, first, eds} {
		if err := p.Stop(testContext(t, waitTimeout)); err != nil {
			t.Error(err)
		}
	}
	if err := a.CheckFree(); err != nil {
		t.Errorf("after everything has stopped: %v", err)
	}
}

func TestDemoPlaysTheWholeStory(t *testing.T) {
	a := acquireDefaultPorts(t)
	demo := terminal(t, t.TempDir(), "rollcall demo --once")
	if err := demo.Wait(testContext(t, 3*waitTimeout)); err != nil {
		t.Fatalf("%v\n%s", err, demo.Log())
	}
	for _, part := range []string{"503 no healthy upstream", "three uuids", "kill -9", "PUT", "DELETE", "SIGTERM", "0 failed"} {
		if !strings.Contains(demo.Log(), part) {
			t.Errorf("%q is not in the story:\n%s", part, demo.Log())
		}
	}
	if err := a.CheckFree(); err != nil {
		t.Errorf("after the demo: %v", err)
	}
}

func TestDemoStaysUpUntilInterrupted(t *testing.T) {
	a := acquireDefaultPorts(t)
	demo := terminal(t, t.TempDir(), "rollcall demo")
	h := &harness{t: t, Fleet: localfleet.NewFleet(localfleet.Options{Binary: binary, Dir: t.TempDir(), Addresses: a})}
	h.awaitLogLine(demo, "Ctrl-C stops everything")
	fourth := h.upstream()
	defer fourth.Kill()
	h.awaitLogLine(demo, "+", fourth.ID)
	fourth.Kill()
	h.awaitLogLine(demo, "- ", fourth.ID)
	if err := demo.Signal(syscall.SIGINT); err != nil {
		t.Fatal(err)
	}
	if err := demo.Wait(testContext(t, waitTimeout)); err != nil {
		t.Error(err)
	}
	if err := a.CheckFree(); err != nil {
		t.Errorf("after the demo: %v", err)
	}
}

func TestNothingOutlivesAKilledDemo(t *testing.T) {
	a := acquireDefaultPorts(t)
	demo := terminal(t, t.TempDir(), "rollcall demo")
	h := &harness{t: t}
	h.awaitLogLine(demo, "Ctrl-C stops everything")
	demo.Kill()
	h.eventually("every port is free again", func(context.Context) error { return a.CheckFree() })
}

func TestDemoNamesATakenPort(t *testing.T) {
	acquireDefaultPorts(t)
	first := terminal(t, t.TempDir(), "rollcall upstream -p 8082")
	h := &harness{t: t}
	h.eventually("the port is taken", func(context.Context) error {
		conn, err := net.Dial("tcp", "127.0.0.1:8082") // listening for a look would take the port from it
		if err == nil {
			conn.Close()
		}
		return err
	})
	code, out := rollcall(t, "demo", "--once")
	if code != 1 || !strings.Contains(out, "127.0.0.1:8082") || strings.Contains(out, "runs") {
		t.Errorf("exit code %d, want 1 and the port named before anything runs:\n%s", code, out)
	}
	first.Kill()
}

func TestSampleFilesWorkWithTheDefaultPorts(t *testing.T) {
	samples := mustFunc(filepath.Glob("../envoy/*.yaml"))(t)
	samples = slices.DeleteFunc(samples, func(path string) bool { return filepath.Base(path) == "https.yaml" }) // it wants certbot's folder and port 443
	if len(samples) < 5 {
		t.Fatalf("%d sample files, want one for each transport at least", len(samples))
	}
	a, home := acquireDefaultPorts(t), t.TempDir()
	terminal(t, home, "rollcall eds")
	terminal(t, home, "rollcall upstream -p 8081")
	client := localfleet.NewClient(a.Listener, false)
	for _, sample := range samples {
		t.Run(filepath.Base(sample), func(t *testing.T) {
			path := mustFunc(filepath.Abs(sample))(t)
			proxy := terminal(t, home, envoyPath+" --disable-hot-restart -c "+path)
			err := proxy.Await(testContext(t, waitTimeout), func(ctx context.Context) error { return client.Get(ctx).Failure() })
			if err != nil {
				t.Error(err)
			}
		})
	}
}
