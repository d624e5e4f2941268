//go:build long

package e2e

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/e2e/faults"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

func TestLongEDSServersThatRestartLoseNoEndpoint(t *testing.T) {
	t.Parallel()
	for _, r := range faults.RestartCases(5) {
		t.Run(r.String(), func(t *testing.T) { restartsAll(t, r) })
	}
}

// An endpoint dies while its EDS server is down. A server that never knew the endpoint keeps it for as long as
// programs have to register again; a server that remembers it keeps it until gossip has settled.
func TestLongEndpointThatDiesDuringARestartIsKeptForThirtySecondsAtMost(t *testing.T) {
	t.Parallel()
	for _, lost := range []bool{false, true} {
		t.Run(fmt.Sprintf("data lost %v", lost), func(t *testing.T) {
			f := fleet(t, "delta-ads", 3)
			server := f.Processes()[0]
			server.Kill()
			dead := f.Upstreams[0]
			dead.Kill()
			if lost {
				folders := mustFunc(filepath.Glob(filepath.Join(f.Dir, "eds-*")))(t)
				for _, d := range folders {
					must(t, 0, os.RemoveAll(d))
				}
			}
			began := time.Now()
			again := mustFunc(f.EDS(testContext(t, waitTimeout)))(t)
			err := localfleet.Eventually(testContext(t, waitTimeout), func(ctx context.Context) error {
				hosts, err := f.Admin.HealthyAddrs(ctx, localfleet.Backend)
				if err == nil && len(hosts) != 2 {
					err = fmt.Errorf("envoy may use %d endpoints", len(hosts))
				}
				return err
			})
			must(t, 0, err)
			took := time.Since(began)
			t.Logf("kept for %s", took)
			const warning = "clients had more endpoints"
			if lost {
				awaitLog(t, again, warning)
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
