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

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/docs"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/e2e/harness/testfleet"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
	"github.com/rollcall-fleet/rollcall/internal/testutil/prereq"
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
	h.AwaitProxied("shop.test", "/", http.StatusOK, shop.ID+"\n")
	shop.Kill()
	if err := demo.Stop(harness.Context(t)); err != nil {
		t.Error(err)
	}
}

func TestDemoShowsLatencyAndNoErrorsOfItsOwn(t *testing.T) {
	harness.Parallel(t)
	a := harness.AcquireDefaultPorts(t)
	demo := harness.Terminal(t, t.TempDir(), "rollcall demo")
	harness.AwaitLog(t, demo, "Ctrl-C stops everything")
	harness.AssertContains(t, demo.Log(), "\n\nConsole: http://localhost:8080/\n", "\n  curl localhost:10000 ", "\n  kill -9 ", "\n  rollcall hosts ")

	var service struct{ Callers client.Callers }
	harness.Eventually(t, func(ctx context.Context) error {
		if err := localfleet.NewAPI(a.HTTP).Get(ctx, "/edsservice/myservice", &service); err != nil {
			return err
		}
		if service.Callers.P95Millis == 0 {
			return fmt.Errorf("no latency is reported: %+v", service.Callers)
		}
		return nil
	})
	if service.Callers.ServerErrors > 0 {
		t.Errorf("the console opens on errors: %+v", service.Callers)
	}

	// The figures would vanish after a minute if only the demo's start had sent requests.
	requests := func(ctx context.Context) (string, error) {
		return localfleet.NewAPI(a.Admin).Expect(ctx, http.StatusOK, http.MethodGet, "/stats?filter=^cluster.myservice.upstream_rq_200$", "")
	}
	before := must.Get(requests(harness.Context(t)))(t)
	harness.Eventually(t, func(ctx context.Context) error {
		now, err := requests(ctx)
		if err == nil && now == before {
			err = fmt.Errorf("the demo sends no more requests: %s", now)
		}
		return err
	})
	must.NoError(t, demo.Stop(harness.Context(t)))
}

func TestExamplesOfTheHelpWorkOnALaptop(t *testing.T) {
	harness.Parallel(t)
	prereq.Program(t, "curl", "curl")
	harness.AcquireDefaultPorts(t)
	home := t.TempDir()
	_, help := harness.Rollcall(t, "--help")
	_, examples, _ := strings.Cut(help, "Examples:\n")
	examples, _, _ = strings.Cut(examples, "\n\n")
	servers, requests, _ := strings.Cut(examples, "# Then")
	_, requests, _ = strings.Cut(requests, "\n")

	var started []*localfleet.Process
	for line := range strings.Lines(servers) {
		if line = strings.TrimSpace(line); strings.HasPrefix(line, "rollcall ") {
			started = append(started, harness.Terminal(t, home, line))
		}
	}
	if len(started) == 0 {
		t.Fatalf("the examples start nothing:\n%s", help)
	}
	harness.AwaitLog(t, started[0], `msg="console is ready" url=http://127.0.0.1:8080/`+"\n")
	docs.Output{Page: "rollcall --help", Command: requests, Text: "... Directory listing for / ... all is well ..."}.Await(t, home)
	for _, p := range slices.Backward(started) {
		_ = p.Stop(harness.Context(t)) // rollcall run has Python's exit code.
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
		"Port 8082 is in use, so the demo uses port 8085", "200 from ports 8081, 8085, 8083", "hosts --server 127.0.0.1:8084")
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
	harness.Terminal(t, home, "rollcall upstream -p 8081 --route my.example.org")
	client := testfleet.NewClient(a.Listener, false).WithHost("my.example.org") // own-listener.yaml serves only routes.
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
