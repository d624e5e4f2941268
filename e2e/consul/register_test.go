package consul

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

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

func TestConsulsClientRegisters(t *testing.T) {
	harness.Parallel(t)
	dir := t.TempDir()
	harness.GoBuild(t, "e2e/testdata/consul/register", dir)
	registersAtConsul(t, noRetries, filepath.Join(dir, "register"))
}

func TestConsulsClientInPythonRegisters(t *testing.T) {
	harness.Parallel(t)
	packages := must.Get(harness.Fixtures.PythonPackages(t.Context(), "e2e/testdata/consul/requirements.txt"))(t)
	registersAtConsul(t, noRetries, "env", "PYTHONPATH="+packages, "python3", must.Get(filepath.Abs("e2e/testdata/consul/register.py"))(t))
}

var noRetries = []string{"--no-retries"} // of an Envoy

// registersAtConsul starts programs that register at Consul's port. They are served through Envoy for as long as they renew,
// and leave without the loss of a request.
func registersAtConsul(t *testing.T, envoy []string, command ...string) {
	t.Helper()
	h := harness.New(t)
	consul := localfleet.LoopbackAddr(harness.FreePort(t))
	eds := h.AddEDS("--consul-http", consul)
	h.AddEnvoy("grpc", envoy...)
	start := func() (*localfleet.Process, string) {
		port, id, dir := strconv.Itoa(harness.FreePort(t)), uuid.NewString(), t.TempDir()
		p := harness.Start(t, localfleet.Command{
			Name: "program", Path: must.Get(exec.LookPath(command[0]))(t), Dir: dir, LogFile: filepath.Join(dir, "log"),
			Args: slices.Concat(command[1:], []string{consul, h.Service, port, id}),
		})
		return p, id
	}
	serves := func(ids ...string) {
		t.Helper()
		ctx := harness.ContextFor(t, 5*harness.Timeout) // On a busy machine, Spring takes more than a minute to start.
		must.NoError(t, localfleet.Eventually(ctx, func(ctx context.Context) error { return h.Client.ExpectIDs(ctx, ids...) }))
	}
	first, one := start()
	serves(one)
	_, two := start()
	serves(one, two)
	load := h.StartLoad()
	time.Sleep(16 * time.Second) // No registration may become overdue for twice its TTL.
	if log := eds.Log(); strings.Contains(log, "were not renewed") {
		t.Errorf("the programs are late: %s", log)
	}
	must.NoError(t, first.Signal(syscall.SIGTERM))
	<-first.Done()
	removalCause := regexp.MustCompile(`endpoint removed.*it is about to leave`)
	if !slices.Equal(envoy, noRetries) {
		// An application that needs retries closes its port before it deregisters, so a health check may notice first.
		removalCause = regexp.MustCompile(`endpoint removed.*(it is about to leave|refuses? connections)`)
	}
	h.Eventually("the endpoint is removed", func(context.Context) error {
		if !removalCause.MatchString(eds.Log()) {
			return fmt.Errorf("the log does not match %s", removalCause)
		}
		return nil
	})
	h.AssertNoFailures(load)
	serves(two)
}
