package e2e

import (
	"context"
	"fmt"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/google/uuid"

	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

func TestConsulsClientRegisters(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	buildClient(t, dir, "./register")
	registersAtConsul(t, noRetries, filepath.Join(dir, "register"))
}

func TestConsulsClientInPythonRegisters(t *testing.T) {
	t.Parallel()
	folder := mustFunc(exec.CommandContext(t.Context(), "../scripts/fetch-python.sh", "testdata/consul/requirements.txt").Output())(t)
	registersAtConsul(t, noRetries, "env", "PYTHONPATH="+strings.TrimSpace(string(folder)), "python3", mustFunc(filepath.Abs("testdata/consul/register.py"))(t))
}

var noRetries = []string{"--no-retries"} // of an Envoy

// registersAtConsul starts programs that register at Consul's port. They are served through Envoy for as long as they renew,
// and leave without the loss of a request.
func registersAtConsul(t *testing.T, envoy []string, command ...string) {
	t.Helper()
	h := newHarness(t)
	consul := localfleet.LoopbackAddr(mustFunc(localfleet.FreePort())(t))
	eds := h.eds("--consul-http", consul)
	h.envoy("grpc", envoy...)
	start := func() (*localfleet.Process, string) {
		port, id, dir := strconv.Itoa(mustFunc(localfleet.FreePort())(t)), uuid.NewString(), t.TempDir()
		p := mustFunc(localfleet.Start(localfleet.Command{
			Name: "program", Path: mustFunc(exec.LookPath(command[0]))(t), Dir: dir, LogFile: filepath.Join(dir, "log"),
			Args: slices.Concat(command[1:], []string{consul, h.Service, port, id}),
		}))(t)
		t.Cleanup(func() {
			if p.Kill(); t.Failed() {
				t.Logf("the program:\n%s", p.Tail(25))
			}
		})
		return p, id
	}
	serves := func(ids ...string) {
		t.Helper()
		h.eventually("the programs are served", func(ctx context.Context) error { return h.Client.ExpectIDs(ctx, ids...) })
	}
	first, one := start()
	serves(one)
	_, two := start()
	serves(one, two)
	load := h.load()
	time.Sleep(16 * time.Second) // No registration may become overdue for twice its TTL.
	if log := eds.Log(); strings.Contains(log, "were not renewed") {
		t.Errorf("the programs are late: %s", log)
	}
	must(t, 0, first.Signal(syscall.SIGTERM))
	<-first.Done()
	removalCause := regexp.MustCompile(`endpoint removed.*it is about to leave`)
	if !slices.Equal(envoy, noRetries) {
		// An application that needs retries closes its port before it deregisters, so a health check may notice first.
		removalCause = regexp.MustCompile(`endpoint removed.*(it is about to leave|refuses? connections)`)
	}
	h.eventually("the endpoint is removed", func(context.Context) error {
		if !removalCause.MatchString(eds.Log()) {
			return fmt.Errorf("the log does not match %s", removalCause)
		}
		return nil
	})
	h.assertNoFailures(load)
	serves(two)
}
