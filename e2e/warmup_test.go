package e2e

import (
	"fmt"
	"testing"

	"github.com/rollcall-fleet/rollcall/envoy"
)

func TestNewEndpointGetsATenthWhileItWarmsUp(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	h.eds()
	fresh := h.upstream()
	h.envoy(envoy.GRPC)
	h.awaitUpstreams(fresh)
	old := []int{h.unroutedUpstream().Port, h.unroutedUpstream().Port} // an operator's endpoints are never new
	h.request(201, "POST", "/edsservice/"+h.Service+"?wait=acked", fmt.Sprintf(
		`{"hosts":[{"ip_address":"127.0.0.1","port":%d},{"ip_address":"127.0.0.1","port":%d}]}`, old[0], old[1]))
	h.rollcall("warmup", h.Service, "1h", "--wait")
	h.assertShare(420, 100*0.1/2.1, 1, fresh) // round robin, so that few requests are enough
}
