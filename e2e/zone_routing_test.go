package e2e

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/envoy"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

func TestEnvoyUsesTheEndpointsOfItsZoneFirst(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	h.eds("--near", "zone")
	near, alsoNear := h.upstream("--region", "eu", "--az", "a"), h.upstream("--region", "eu", "--az", "a")
	beside, far := h.upstream("--region", "eu", "--az", "b"), h.upstream("--region", "us", "--az", "a")
	h.envoy(envoy.GRPC, "--region", "eu", "--zone", "a")
	h.awaitUpstreams(near, alsoNear)
	h.override(200, "PATCH", alsoNear.ID, `{"state":"drain"}`)
	h.awaitUpstreams(near, beside) // one endpoint is too few for a zone
	h.override(200, "PATCH", near.ID, `{"state":"drain"}`)
	h.awaitUpstreams(beside)
	h.override(200, "PATCH", beside.ID, `{"state":"drain"}`)
	h.awaitUpstreams(far)
	h.rollcall("undo", h.Service, "--all", "--yes")
	h.rollcall("near", h.Service, "off")
	h.awaitUpstreams(near, alsoNear, beside, far)
}

// Over REST, Envoy has endpoints that leave as unhealthy until its next poll.
func TestRequestsStayInTheZoneWhileItsEndpointsLeave(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	h.eds("--near", "zone")
	var stay []*localfleet.Upstream
	for _, leaves := range []string{"no", "no", "yes", "yes"} {
		stay = append(stay, h.upstream("--az", "a", "--tag", "leaves="+leaves))
	}
	other := h.upstream("--az", "b")
	h.envoy(envoy.REST, "--zone", "a")
	h.awaitUpstreams(stay...)
	load := h.load()
	time.Sleep(1100 * time.Millisecond) // Envoy delays a health change that follows another update within a second.
	h.rollcall("drain", "--tag", "leaves=yes")
	h.awaitUpstreams(stay[:2]...)
	for _, a := range h.assertNoFailures(load) {
		if a.Body == other.ID {
			t.Fatalf("a request left the zone")
		}
	}
}

func TestZoneIsEvacuated(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	h.eds()
	a, b := h.upstream("--az", "a"), h.upstream("--az", "b")
	h.envoy(envoy.GRPC)
	h.awaitUpstreams(a, b)
	h.rollcall("drain", "--zone", "a", "--for", "1h", "--wait")
	h.awaitUpstreams(b)
	late, other := h.upstream("--az", "a"), h.upstream("--az", "b")
	h.awaitUpstreams(b, other)
	h.rollcall("force", h.Service, late.ID)
	h.awaitUpstreams(b, other, late)
}

// inZones is the body of a list of endpoints, each with its region and its zone as "eu/a".
func inZones(zones map[string]string) string {
	var hosts []string
	for addr, place := range zones {
		ip, port, _ := strings.Cut(addr, ":")
		region, zone, _ := strings.Cut(place, "/")
		hosts = append(hosts, fmt.Sprintf(`{"ip_address":%q,"port":%s,"tags":{"region":%q,"az":%q}}`, ip, port, region, zone))
	}
	return `{"hosts":[` + strings.Join(hosts, ",") + `]}`
}
