package security

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/envoy"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

// serviceKey creates a key pair, and returns the file of the private key and the public line.
func serviceKey(h *harness.Fleet, service string) (private, public string) {
	h.T.Helper()
	var out, line bytes.Buffer
	cmd := exec.CommandContext(harness.Context(h.T), harness.Binary, "keygen", "service", service)
	cmd.Stdout, cmd.Stderr = &out, &line
	must.NoError(h.T, cmd.Run())
	private = filepath.Join(h.T.TempDir(), "private.key")
	must.NoError(h.T, os.WriteFile(private, out.Bytes(), 0o600))
	return private, line.String()
}

func TestOnlyHoldersOfAServiceKeyCanServeTheService(t *testing.T) {
	harness.Parallel(t)
	h := harness.New(t)
	key, line := serviceKey(h, h.Service)
	another, _ := serviceKey(h, h.Service)
	lines := filepath.Join(t.TempDir(), "service.keys")
	must.NoError(t, os.WriteFile(lines, []byte(line), 0o600))
	h.AddEDS("--service-keys", lines)
	h.AddEnvoy(envoy.GRPC, "--no-retries")
	one := h.AddUpstream("--service-key", key)
	h.AwaitUpstreams(one)

	load := h.StartLoad()
	none, wrong := h.AddUpstream(), h.AddUpstream("--service-key", another)
	for _, u := range []*localfleet.Upstream{none, wrong} {
		h.Eventually("a member without the key", func(ctx context.Context) error {
			var got struct {
				Members []struct{ ID, Quarantine string }
			}
			if err := h.API.Get(ctx, "/members", &got); err != nil {
				return err
			}
			for _, m := range got.Members {
				if m.ID == u.ID && m.Quarantine != "" {
					return nil
				}
			}
			return fmt.Errorf("%s is not refused: %+v", u.ID, got)
		})
	}
	h.AwaitUpstreams(one)
	if answers := h.AssertNoFailures(load); len(answers) > 0 {
		for _, a := range answers {
			if a.ID() != one.ID {
				t.Fatalf("%s answered", a.ID())
			}
		}
	}
}
