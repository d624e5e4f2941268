package e2e

import (
	"context"
	"fmt"
	"slices"
	"testing"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

// awaitFinding waits until the EDS server's status has, or no longer has, a problem or note of the given kind and name.
func awaitFinding(t *testing.T, api *localfleet.API, kind, name string, present bool) {
	t.Helper()
	must(t, 0, localfleet.Eventually(testContext(t, waitTimeout), func(ctx context.Context) error {
		var status client.Status
		if err := api.Get(ctx, "/status", &status); err != nil {
			return err
		}
		all := slices.Concat(status.Problems, status.Notes)
		if slices.ContainsFunc(all, func(f client.Finding) bool { return f.Kind == kind && f.Name == name }) != present {
			return fmt.Errorf("want %s %s among the findings: %t, have %+v", kind, name, present, all)
		}
		return nil
	}))
}
