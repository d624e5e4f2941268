package envoy

import (
	bootstrapv3 "github.com/envoyproxy/go-control-plane/envoy/config/bootstrap/v3"

	"github.com/rollcall-fleet/rollcall/internal/envoyconfig"
	"github.com/rollcall-fleet/rollcall/internal/sys/retransmit"
)

// capRetransmitTimeout sets TCP_RTO_MAX_MS for every cluster that has no socket options of its own. That includes the
// clusters from the EDS servers, which cannot set it because they do not know Envoy's kernel. Envoy skips the option on
// Unix sockets.
func capRetransmitTimeout(boot *bootstrapv3.Bootstrap) {
	if boot.ClusterManager == nil {
		boot.ClusterManager = &bootstrapv3.ClusterManager{}
	}
	boot.ClusterManager.UpstreamBindConfig = envoyconfig.MaxRetransmitTimeout(retransmit.CapMillis)
}
