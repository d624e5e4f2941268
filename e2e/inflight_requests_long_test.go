//go:build long

package e2e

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
	"github.com/rollcall-fleet/rollcall/envoy"
)

// The EDS server to which the Envoy reports is killed during the drain. Without its reports, the other
// one would take the program for idle.
func TestLongProgramEndsOnlyAfterRequestsThatALostServerKnewOf(t *testing.T) {
	t.Parallel()
	p := newServerPair(t)
	dir, port := p.pythonApp()
	must(t, 0, os.WriteFile(filepath.Join(dir, "app.py"), []byte(heldServer), 0o600))
	app := p.command(dir, "run", "--service", p.Service, "--port", port, "--health", "/health", "--join", p.Addresses.Gossip, "--fleet", p.Pool,
		"--drain-timeout", "1m", "--", "python3", "app.py", port)
	p.envoyOfBoth(envoy.GRPC)
	p.awaitStatus(200, "python")
	slow := make(chan error, 1)
	go func() { slow <- completes(testContext(t, 3*waitTimeout), "http://"+p.Addresses.Listener+"/slow") }()
	awaitLog(t, app, "asked")
	awaitLog(t, p.upstream().Process, "endpoint in service") // half of them may then be unhealthy
	at := p.reporting()
	must(t, 0, app.Signal(syscall.SIGTERM))
	awaitLog(t, app, "draining")
	p.eds[at].Kill()
	time.Sleep(12 * time.Second) // The application must outlive the time that the drain allows for Envoy to reconnect.
	must(t, 0, os.WriteFile(filepath.Join(dir, "release"), nil, 0o600))
	if err := <-slow; err != nil {
		t.Errorf("a request in flight: %v", err)
	}
	_ = app.Wait(testContext(t, waitTimeout)) // its code is the program's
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

// reporting returns the server to which the Envoy reports its requests in flight.
func (p *serverPair) reporting() (at int) {
	p.t.Helper()
	p.eventually("a server that knows of a request in flight", func(ctx context.Context) error {
		for i, api := range p.api {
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
