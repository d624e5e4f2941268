package cli

import (
	"fmt"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
)

// writesTo redirects the output of the fleet's processes as a shell does.
func writesTo(h *harness.Fleet, redirection string) {
	h.T.Helper()
	script := filepath.Join(h.T.TempDir(), "rollcall")
	must.NoError(h.T, harness.WriteScript(script, fmt.Appendf(nil, "#!/bin/bash\nexec %s \"$@\" %s\n", h.Binary, redirection)))
	h.Binary = script
}

// fullPipe returns a pipe that is full and has no active reader.
func fullPipe(t *testing.T) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "pipe")
	must.NoError(t, syscall.Mkfifo(path, 0o600))
	fd := must.Get(syscall.Open(path, syscall.O_RDWR|syscall.O_NONBLOCK, 0))(t)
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
	harness.Parallel(t)
	for name, redirection := range map[string]string{
		"the reader of the pipe has exited": `> >(:) 2>&1`,
		"the disk is full":                  `> /dev/full 2>&1`,
		"both are closed":                   `>&- 2>&-`,
		"the reader of the pipe hangs":      `2> ` + fullPipe(t),
	} {
		t.Run(name, func(t *testing.T) {
			harness.Parallel(t)
			h := harness.New(t)
			writesTo(h, redirection)
			eds := h.AddEDS()
			envoy := h.AddEnvoy("grpc")
			dir, port := h.WritePythonApp()
			run := h.StartRollcall(dir, "run", "--service", "myservice", "--port", port, "--health", "/health",
				"--join", h.Addresses.Gossip, "--fleet", h.Pool, "--", "python3", "app.py", port)
			h.AwaitResponse(200, "python")
			registered := h.StartRollcall(t.TempDir(), "register", "--service", "other", "--address", "127.0.0.1:"+port,
				"--join", h.Addresses.Gossip, "--fleet", h.Pool)
			one := h.AddUpstream()
			h.AwaitEndpointCount(2)
			h.Eventually("rollcall register has started", harness.HasServed(h.API, "other", true))
			load := h.StartLoad()
			must.NoError(t, run.Signal(syscall.SIGTERM))
			_ = run.Wait(harness.Context(t)) // its exit code is the program's
			if code := run.ExitCode(); code != 128+int(syscall.SIGTERM) {
				t.Errorf("run ended with %d, want the program's code", code)
			}
			h.AssertAllOK(load)
			must.NoError(t, registered.Stop(harness.Context(t)))
			must.NoError(t, one.Stop(harness.Context(t)))
			must.NoError(t, envoy.Stop(harness.Context(t)))
			must.NoError(t, eds.Stop(harness.Context(t)))
		})
	}
}
