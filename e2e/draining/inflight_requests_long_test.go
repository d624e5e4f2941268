package draining

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/envoy"
)

// The EDS server to which the Envoy reports is killed during the drain. Without its reports, the other
// one would take the program for idle.
func TestReleaseProgramEndsOnlyAfterRequestsThatALostServerKnewOf(t *testing.T) {
	harness.Parallel(t)
	p := harness.NewPair(t)
	dir, port := p.WritePythonApp()
	must.NoError(t, os.WriteFile(filepath.Join(dir, "app.py"), []byte(heldServer), 0o600))
	app := p.StartRollcall(dir, "run", "--service", p.Service, "--port", port, "--health", "/health", "--join", p.Addresses.Gossip, "--fleet", p.Pool,
		"--drain-timeout", "1m", "--", "python3", "app.py", port)
	p.AddEnvoyOfBoth(envoy.GRPC)
	p.AwaitResponse(200, "python")
	slow := make(chan error, 1)
	go func() {
		slow <- completes(harness.ContextFor(t, 3*harness.Timeout), "http://"+p.Addresses.Listener+"/slow")
	}()
	harness.AwaitLog(t, app, "asked")
	harness.AwaitLog(t, p.AddUpstream().Process, "endpoint in service") // half of them may then be unhealthy
	at := loadReportServer(p)
	must.NoError(t, app.Signal(syscall.SIGTERM))
	harness.AwaitLog(t, app, "draining")
	p.Servers[at].Kill()
	time.Sleep(12 * time.Second) // The application must outlive the time that the drain allows for Envoy to reconnect.
	must.NoError(t, os.WriteFile(filepath.Join(dir, "release"), nil, 0o600))
	if err := <-slow; err != nil {
		t.Errorf("a request in flight: %v", err)
	}
	_ = app.Wait(harness.Context(t)) // its code is the program's
}

// completes sends a request that may take as long as ctx allows.
func completes(ctx context.Context, url string) error {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return err
	}
	answer, err := http.DefaultClient.Do(req)
	if err != nil {
		return err
	}
	defer answer.Body.Close()
	body, err := io.ReadAll(answer.Body)
	if err == nil && (answer.StatusCode != http.StatusOK || string(body) != "python") {
		err = fmt.Errorf("status %d, body %q", answer.StatusCode, body)
	}
	return err
}

// loadReportServer returns the server to which the Envoy reports its requests in flight.
func loadReportServer(p *harness.Pair) (at int) {
	p.T.Helper()
	p.Eventually("a server that knows of a request in flight", func(ctx context.Context) error {
		for i, api := range p.APIs {
			var s client.Service
			if err := api.Get(ctx, "/edsservice/"+p.Service, &s); err != nil {
				return err
			}
			if s.Load != nil && s.Load.InFlight > 0 {
				at = i
				return nil
			}
		}
		return errors.New("there is none")
	})
	return at
}
