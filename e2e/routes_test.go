package e2e

import (
	"context"

	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

// awaitPathUpstreams is like awaitServiceUpstreams, but for a host and path.
func (h *harness) awaitPathUpstreams(host, path string, us ...*localfleet.Upstream) {
	h.t.Helper()
	var ids []string
	for _, u := range us {
		ids = append(ids, u.ID)
	}
	h.eventually(host+path, func(ctx context.Context) error { return h.Client.WithHost(host).WithPath(path).ExpectIDs(ctx, ids...) })
}
