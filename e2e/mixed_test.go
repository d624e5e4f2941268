package e2e

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/google/uuid"

	"github.com/rollcall-fleet/rollcall/e2e/faults"
	"github.com/rollcall-fleet/rollcall/envoy"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

// wrapped starts a program with rollcall run, as an upstream whose process answers.
func (h *harness) wrapped() *localfleet.Upstream {
	h.t.Helper()
	dir, port := h.t.TempDir(), mustFunc(localfleet.FreePort())(h.t)
	id := uuid.NewString()
	app := strings.ReplaceAll(pythonServer, `b"python"`, "sys.argv[2].encode()")
	must(h.t, 0, os.WriteFile(filepath.Join(dir, "app.py"), []byte(app), 0o600))
	p := h.command(dir, "run", "--service", h.Service, "--port", strconv.Itoa(port), "--health", "/health",
		"--join", h.Addresses.Gossip, "--fleet", h.Pool, "--", "python3", "app.py", strconv.Itoa(port), id)
	return &localfleet.Upstream{Process: p, Port: port, ID: id}
}

func TestMembersOfTwoVersionsWorkTogether(t *testing.T) {
	t.Parallel()
	old, release := mustFunc(older())(t), mustFunc(previousRelease())(t)
	latest := mustFunc(latestRelease())(t)
	for name, tt := range map[string]struct{ servers, others string }{
		"older upstreams and Envoys of a newer EDS server":  {binary, old},
		"newer upstreams and Envoys of an older EDS server": {old, binary},

		"released upstreams and Envoys of a current EDS server": {binary, release},
		"current upstreams and Envoys of a released EDS server": {release, binary},

		"0.3.0 upstreams and Envoys of a current EDS server": {binary, latest},
		"current upstreams and Envoys of a 0.3.0 EDS server": {latest, binary},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			h := newHarness(t)
			h.Binary = tt.servers
			h.eds()
			h.Binary = tt.others
			stopped, killed, stays := h.upstream("--weight", "2"), h.upstream("--weight", "2"), h.upstream("--weight", "2", "--tag", "a=b")
			wrapped := h.wrapped()
			h.envoy(envoy.DeltaADS, "--no-retries")
			h.awaitUpstreams(stopped, killed, stays, wrapped)

			load := h.load()
			must(t, 0, stopped.Stop(testContext(t, waitTimeout)))
			must(t, 0, wrapped.Signal(syscall.SIGTERM))
			<-wrapped.Done()
			h.assertNoFailures(load)
			for _, p := range []*localfleet.Process{stopped.Process, wrapped.Process} {
				awaitLog(t, p, "msg=drained")
			}
			h.awaitUpstreams(killed, stays)

			killed.Kill()
			h.awaitRemoval(killed)
			h.awaitUpstreams(stays)
			again := h.upstream()
			h.awaitUpstreams(stays, again)
		})
	}
}

// Metadata fields of a later version are ignored: an EDS server does not refuse the member because
// of them.
func TestMemberWithUnknownFieldsIsServed(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	h.eds()
	h.envoy(envoy.GRPC)
	u := mustFunc(faults.NewFutureUpstream(h.Pool, h.Addresses.Gossip, h.Service))(t)
	t.Cleanup(u.Close)
	h.awaitUpstreams(&localfleet.Upstream{ID: u.ID.String()})
	var got struct {
		Members []struct{ Quarantine string }
	}
	must(t, 0, h.API.Get(testContext(t, waitTimeout), "/members", &got))
	for _, m := range got.Members {
		if m.Quarantine != "" {
			t.Errorf("a member is quarantined: %s", m.Quarantine)
		}
	}
	must(t, 0, u.Leave(testContext(t, waitTimeout)))
	h.eventually("it has left", func(ctx context.Context) error {
		svc, err := h.API.Service(ctx, h.Service)
		if err == nil && len(svc.Hosts) > 0 {
			err = fmt.Errorf("hosts %+v", svc.Hosts)
		}
		return err
	})
}
