package balancing

import (
	"fmt"
	"testing"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/envoy"
)

func TestNewEndpointGetsATenthWhileItWarmsUp(t *testing.T) {
	harness.Parallel(t)
	h := harness.New(t)
	h.AddEDS()
	fresh := h.AddUpstream()
	h.AddEnvoy(envoy.GRPC)
	h.AwaitUpstreams(fresh)
	old := []int{h.AddUnroutedUpstream().Port, h.AddUnroutedUpstream().Port} // an operator's endpoints are never new
	h.Request(201, "POST", "/edsservice/"+h.Service+"?wait=acked", fmt.Sprintf(
		`{"hosts":[{"ip_address":"127.0.0.1","port":%d},{"ip_address":"127.0.0.1","port":%d}]}`, old[0], old[1]))
	h.Rollcall("warmup", h.Service, "1h", "--wait")
	h.AssertShare(420, 100*0.1/2.1, 1, fresh) // round robin, so that few requests are enough
}
