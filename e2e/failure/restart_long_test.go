package failure

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"go.etcd.io/bbolt"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/e2e/scenarios"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

func TestLongEDSServersThatRestartLoseNoEndpoint(t *testing.T) {
	harness.Parallel(t)
	for _, r := range scenarios.RestartCases(5) {
		t.Run(r.String(), func(t *testing.T) { restartsAll(t, r) })
	}
}

// An endpoint dies while its EDS server is down. A server that never knew the endpoint keeps it for as long as
// programs have to register again; a server that remembers it keeps it until gossip has settled.
func TestReleaseEndpointThatDiesDuringARestartIsKeptForThirtySecondsAtMost(t *testing.T) {
	harness.Parallel(t)
	for _, lost := range []bool{false, true} {
		t.Run(fmt.Sprintf("data lost %v", lost), func(t *testing.T) {
			harness.Parallel(t)
			f := harness.NewFaultFleet(t, "delta-ads", 3)
			server := f.Processes()[0]
			suspendOnceMembersAreSaved(t, server, f.Dir, len(f.Upstreams))
			server.Kill()
			dead := f.Upstreams[0]
			dead.Kill()
			if lost {
				folders := must.Get(filepath.Glob(filepath.Join(f.Dir, "eds-*")))(t)
				for _, d := range folders {
					must.NoError(t, os.RemoveAll(d))
				}
			}
			began := time.Now()
			again := must.Get(f.EDS(harness.Context(t)))(t)
			err := localfleet.Eventually(harness.Context(t), func(ctx context.Context) error {
				hosts, err := f.Admin.HealthyAddrs(ctx, localfleet.Backend)
				if err == nil && len(hosts) != 2 {
					err = fmt.Errorf("envoy may use %d endpoints", len(hosts))
				}
				return err
			})
			must.NoError(t, err)
			took := time.Since(began)
			t.Logf("kept for %s", took)
			const warning = "clients had more endpoints"
			if lost {
				harness.AwaitLog(t, again, warning)
			}
			warned := strings.Contains(again.Log(), warning)
			switch {
			case lost && (took < 29*time.Second || !warned):
				t.Errorf("kept for %s, want 30 s; warned: %v", took, warned)
			case !lost && warned:
				t.Errorf("kept for %s, want until gossip has settled", took)
			}
		})
	}
}

// suspendOnceMembersAreSaved leaves the only EDS server in dir suspended, with n members in its database. If the disk
// is slow, a server sends new members to its clients before it has saved them.
func suspendOnceMembersAreSaved(t *testing.T, server *localfleet.Process, dir string, n int) {
	t.Helper()
	original := must.Get(filepath.Glob(filepath.Join(dir, "eds-*", "rollcall.db")))(t)[0]
	copied := filepath.Join(t.TempDir(), "rollcall.db")
	must.NoError(t, server.Await(harness.Context(t), func(context.Context) error {
		// The server has locked its database, and a copy is consistent only if nothing is written meanwhile.
		must.NoError(t, server.Signal(syscall.SIGSTOP))
		must.NoError(t, os.WriteFile(copied, harness.ReadFile(t, original), 0o600))
		db, saved := must.Get(bbolt.Open(copied, 0o600, &bbolt.Options{ReadOnly: true}))(t), 0
		must.NoError(t, db.View(func(tx *bbolt.Tx) error {
			if members := tx.Bucket([]byte("remembered")); members != nil {
				saved = members.Stats().KeyN
			}
			return nil
		}))
		must.NoError(t, db.Close())
		if saved == n {
			return nil
		}
		must.NoError(t, server.Signal(syscall.SIGCONT))
		return fmt.Errorf("the database has %d members, want %d", saved, n)
	}))
}
