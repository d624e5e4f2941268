package e2e

import (
	"context"
	"fmt"
	"net/http"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

// writesTo redirects the output of the fleet's processes as a shell does.
func (h *harness) writesTo(redirection string) {
	h.t.Helper()
	script := filepath.Join(h.t.TempDir(), "rollcall")
	must(h.t, 0, writeScript(script, fmt.Appendf(nil, "#!/bin/bash\nexec %s \"$@\" %s\n", h.Binary, redirection)))
	h.Binary = script
}

// awaitEndpointCount waits until Envoy has n endpoints.
func (h *harness) awaitEndpointCount(n int) {
	h.t.Helper()
	h.eventually(fmt.Sprintf("envoy has %d hosts", n), func(ctx context.Context) error {
		ports, err := h.Admin.HostPorts(ctx, localfleet.Backend)
		if err == nil && len(ports) != n {
			err = fmt.Errorf("it has %v", ports)
		}
		return err
	})
}

// allAnswered is like assertNoFailures, but for an application whose responses have no UUID.
func (h *harness) allAnswered(l *localfleet.Load) {
	h.t.Helper()
	answers := l.Stop()
	for _, a := range answers {
		if a.Err != nil || a.Status != http.StatusOK {
			h.t.Errorf("of %d requests one failed after %s: %v", len(answers), a.Sent.Sub(answers[0].Sent), a.Failure())
		}
	}
}

// fullPipe returns a pipe that is full and has no active reader.
func fullPipe(t *testing.T) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "pipe")
	must(t, 0, syscall.Mkfifo(path, 0o600))
	fd := mustFunc(syscall.Open(path, syscall.O_RDWR|syscall.O_NONBLOCK, 0))(t)
	t.Cleanup(func() { syscall.Close(fd) })
	for size := 4096; size > 0; {
		if _, err := syscall.Write(fd, make([]byte, size)); err != nil {
			size /= 2
		}
	}
	return path
}

// If the log can no longer be written, processes still start, run and stop.
func TestALogWithoutAReaderStopsNoProcess(t *testing.T) {
	t.Parallel()
	for name, redirection := range map[string]string{
		"the reader of the pipe has exited": `> >(:) 2>&1`,
		"the disk is full":                  `> /dev/full 2>&1`,
		"both are closed":                   `>&- 2>&-`,
		"the reader of the pipe hangs":      `2> ` + fullPipe(t),
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			h := newHarness(t)
			h.writesTo(redirection)
			eds := h.eds()
			envoy := h.envoy("grpc")
			dir, port := h.pythonApp()
			run := h.command(dir, "run", "--service", "myservice", "--port", port, "--health", "/health",
				"--join", h.Addresses.Gossip, "--fleet", h.Pool, "--", "python3", "app.py", port)
			h.awaitStatus(200, "python")
			registered := h.command(t.TempDir(), "register", "--service", "other", "--address", "127.0.0.1:"+port,
				"--join", h.Addresses.Gossip, "--fleet", h.Pool)
			one := h.upstream()
			h.awaitEndpointCount(2)
			h.eventually("rollcall register has started", hasServed(h.API, "other", true))
			load := h.load()
			must(t, 0, run.Signal(syscall.SIGTERM))
			_ = run.Wait(testContext(t, waitTimeout)) // its exit code is the program's
			if code := run.ExitCode(); code != 128+int(syscall.SIGTERM) {
				t.Errorf("run ended with %d, want the program's code", code)
			}
			h.allAnswered(load)
			must(t, 0, registered.Stop(testContext(t, waitTimeout)))
			must(t, 0, one.Stop(testContext(t, waitTimeout)))
			must(t, 0, envoy.Stop(testContext(t, waitTimeout)))
			must(t, 0, eds.Stop(testContext(t, waitTimeout)))
		})
	}
}
