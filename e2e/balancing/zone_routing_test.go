package balancing

import (
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/envoy"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

func TestEnvoyUsesTheEndpointsOfItsZoneFirst(t *testing.T) {
	harness.Parallel(t)
	h := harness.New(t)
	h.AddEDS("--near", "zone")
	near, alsoNear := h.AddUpstream("--region", "eu", "--az", "a"), h.AddUpstream("--region", "eu", "--az", "a")
	beside, far := h.AddUpstream("--region", "eu", "--az", "b"), h.AddUpstream("--region", "us", "--az", "a")
	h.AddEnvoy(envoy.GRPC, "--region", "eu", "--zone", "a")
	h.AwaitUpstreams(near, alsoNear)
	h.RequestOverride(200, "PATCH", alsoNear.ID, `{"state":"drain"}`)
	h.AwaitUpstreams(near, beside) // one endpoint is too few for a zone
	h.RequestOverride(200, "PATCH", near.ID, `{"state":"drain"}`)
	h.AwaitUpstreams(beside)
	h.RequestOverride(200, "PATCH", beside.ID, `{"state":"drain"}`)
	h.AwaitUpstreams(far)
	h.Rollcall("undo", h.Service, "--all", "--yes")
	h.Rollcall("near", h.Service, "off")
	h.AwaitUpstreams(near, alsoNear, beside, far)
}

// Over REST, Envoy has endpoints that leave as unhealthy until its next poll.
func TestRequestsStayInTheZoneWhileItsEndpointsLeave(t *testing.T) {
	harness.Parallel(t)
	h := harness.New(t)
	h.AddEDS("--near", "zone")
	var stay []*localfleet.Upstream
	for _, leaves := range []string{"no", "no", "yes", "yes"} {
		stay = append(stay, h.AddUpstream("--az", "a", "--tag", "leaves="+leaves))
	}
	other := h.AddUpstream("--az", "b")
	h.AddEnvoy(envoy.REST, "--zone", "a")
	h.AwaitUpstreams(stay...)
	load := h.StartLoad()
	time.Sleep(1100 * time.Millisecond) // Envoy delays a health change that follows another update within a second.
	h.Rollcall("drain", "--tag", "leaves=yes")
	h.AwaitUpstreams(stay[:2]...)
	for _, a := range h.AssertNoFailures(load) {
		if a.ID() == other.ID {
			t.Fatalf("a request left the zone")
		}
	}
}

func TestZoneIsEvacuated(t *testing.T) {
	harness.Parallel(t)
	h := harness.New(t)
	h.AddEDS()
	a, b := h.AddUpstream("--az", "a"), h.AddUpstream("--az", "b")
	h.AddEnvoy(envoy.GRPC)
	h.AwaitUpstreams(a, b)
	h.Rollcall("drain", "--zone", "a", "--for", "1h", "--wait")
	h.AwaitUpstreams(b)
	late, other := h.AddUpstream("--az", "a"), h.AddUpstream("--az", "b")
	h.AwaitUpstreams(b, other)
	h.Rollcall("force", h.Service, late.ID)
	h.AwaitUpstreams(b, other, late)
}
