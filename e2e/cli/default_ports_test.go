package cli

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/e2e/harness/testfleet"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

func TestFleetWorksWithDefaultFlagsAndPorts(t *testing.T) {
	harness.Parallel(t)
	a, home := harness.AcquireDefaultPorts(t), t.TempDir()
	eds := harness.Terminal(t, home, "rollcall eds")
	first := harness.Terminal(t, home, "rollcall upstream -p 8081")
	proxy := harness.Terminal(t, home, "rollcall envoy run")
	client := testfleet.NewClient("localhost:10000", false)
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
	if err := proxy.Await(harness.Context(t), collect(1)); err != nil {
		t.Fatal(err)
	}
	second := harness.Terminal(t, home, "rollcall upstream -p 8082")
	third := harness.Terminal(t, home, "rollcall upstream -p 8083")
	if err := proxy.Await(harness.Context(t), collect(3)); err != nil {
		t.Fatal(err)
	}
	for _, p := range []*localfleet.Process{proxy, third, second, first, eds} {
		if err := p.Stop(harness.Context(t)); err != nil {
			t.Error(err)
		}
	}
	if err := a.CheckFree(); err != nil {
		t.Errorf("after everything has stopped: %v", err)
	}
}

func TestDemoPlaysTheWholeStory(t *testing.T) {
	harness.Parallel(t)
	a := harness.AcquireDefaultPorts(t)
	demo := harness.Terminal(t, t.TempDir(), "rollcall demo --once")
	if err := demo.Wait(harness.ContextFor(t, 3*harness.Timeout)); err != nil {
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

func TestDemoUsesTheGivenAPI(t *testing.T) {
	harness.Parallel(t)
	harness.AcquireDefaultPorts(t)
	demo := harness.Terminal(t, t.TempDir(), "rollcall demo --once --api grpc")
	if err := demo.Wait(harness.ContextFor(t, 3*harness.Timeout)); err != nil {
		t.Fatalf("%v\n%s", err, demo.Log())
	}
	harness.AssertContains(t, demo.Log(), "over grpc")
}

func TestRoutesAndSettingsWorkInTheDemo(t *testing.T) {
	harness.Parallel(t)
	a := harness.AcquireDefaultPorts(t)
	demo := harness.Terminal(t, t.TempDir(), "rollcall demo")
	h := harness.NewAt(t, a)
	h.AwaitLogLine(demo, "Ctrl-C stops everything")
	harness.AssertContains(t, demo.Log(), "rollcall status", "rollcall hosts")
	h.Rollcall("set", "myservice", "--headers", "X-Frame-Options: DENY")
	h.Eventually("the header arrives", func(ctx context.Context) error {
		if answer := h.Client.Get(ctx); answer.Header.Get("X-Frame-Options") != "DENY" {
			return fmt.Errorf("the headers are %v", answer.Header)
		}
		return nil
	})
	shop := h.AddUpstream("--service", "shop")
	h.AwaitServedCount("shop", 1)
	h.Rollcall("route", "set", "shop.test", "shop")
	h.AwaitProxied("shop.test", "/", http.StatusOK, shop.ID)
	shop.Kill()
	if err := demo.Stop(harness.Context(t)); err != nil {
		t.Error(err)
	}
}

func TestDemoStaysUpUntilInterrupted(t *testing.T) {
	harness.Parallel(t)
	a := harness.AcquireDefaultPorts(t)
	demo := harness.Terminal(t, t.TempDir(), "rollcall demo")
	h := harness.NewAt(t, a)
	h.AwaitLogLine(demo, "Ctrl-C stops everything")
	fourth := h.AddUpstream()
	defer fourth.Kill()
	h.AwaitLogLine(demo, "+", fourth.ID)
	fourth.Kill()
	h.AwaitLogLine(demo, "- ", fourth.ID)
	if err := demo.Signal(syscall.SIGINT); err != nil {
		t.Fatal(err)
	}
	if err := demo.Wait(harness.Context(t)); err != nil {
		t.Error(err)
	}
	if err := a.CheckFree(); err != nil {
		t.Errorf("after the demo: %v", err)
	}
}

func TestNothingOutlivesAKilledDemo(t *testing.T) {
	harness.Parallel(t)
	a := harness.AcquireDefaultPorts(t)
	demo := harness.Terminal(t, t.TempDir(), "rollcall demo")
	harness.AwaitLog(t, demo, "Ctrl-C stops everything")
	demo.Kill()
	harness.Eventually(t, func(context.Context) error { return a.CheckFree() })
}

func TestDemoReplacesBusyApplicationPorts(t *testing.T) {
	harness.Parallel(t)
	harness.AcquireDefaultPorts(t)
	for _, port := range []int{8080, 8082} {
		listener := must.Get(net.Listen("tcp", localfleet.LoopbackAddr(port)))(t)
		t.Cleanup(func() { _ = listener.Close() })
	}
	demo := harness.Terminal(t, t.TempDir(), "rollcall demo")
	harness.AwaitLog(t, demo, "Ctrl-C stops everything")
	harness.AssertContains(t, demo.Log(),
		"Port 8080 is in use, so the demo uses port 8084", "Console: http://localhost:8084/",
		"Port 8082 is in use, so the demo uses port 8085", "200 from ports 8081, 8085, 8083", "upstream -p 8086")
	must.NoError(t, demo.Stop(harness.Context(t)))
}

func TestDemoNamesATakenPort(t *testing.T) {
	harness.Parallel(t)
	harness.AcquireDefaultPorts(t)
	first := harness.Terminal(t, t.TempDir(), "rollcall upstream -p 10000")
	harness.Eventually(t, func(context.Context) error {
		conn, err := net.Dial("tcp", "127.0.0.1:10000") // listening for a look would take the port from it
		if err == nil {
			conn.Close()
		}
		return err
	})
	code, out := harness.Rollcall(t, "demo", "--once")
	if code != 1 || !strings.Contains(out, "127.0.0.1:10000") || strings.Contains(out, "runs") {
		t.Errorf("exit code %d, want 1 and the port named before anything runs:\n%s", code, out)
	}
	first.Kill()
}

func TestSampleFilesWorkWithTheDefaultPorts(t *testing.T) {
	harness.Parallel(t)
	samples := must.Get(filepath.Glob("envoy/*.yaml"))(t)
	samples = slices.DeleteFunc(samples, func(path string) bool { return filepath.Base(path) == "https.yaml" }) // it wants certbot's folder and port 443
	if len(samples) < 5 {
		t.Fatalf("%d sample files, want one for each transport at least", len(samples))
	}
	a, home := harness.AcquireDefaultPorts(t), t.TempDir()
	harness.Terminal(t, home, "rollcall eds")
	harness.Terminal(t, home, "rollcall upstream -p 8081")
	client := testfleet.NewClient(a.Listener, false).WithHost("myservice") // own-listener.yaml routes by the Host header.
	for _, sample := range samples {
		t.Run(filepath.Base(sample), func(t *testing.T) {
			path := must.Get(filepath.Abs(sample))(t)
			proxy := harness.Terminal(t, home, harness.EnvoyPath+" --disable-hot-restart -c "+path)
			err := proxy.Await(harness.Context(t), func(ctx context.Context) error { return client.Get(ctx).Failure() })
			if err != nil {
				t.Error(err)
			}
		})
	}
}
