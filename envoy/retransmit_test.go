package envoy

import "testing"

func TestBootstrapCapsTheTCPRetransmitTimeoutOnlyIfConfigured(t *testing.T) {
	for _, o := range []Options{{API: REST}, {API: GRPC}, {API: DeltaADS, Dynamic: true}} {
		if bind := parsedBootstrap(t, o).GetClusterManager().GetUpstreamBindConfig(); bind != nil {
			t.Errorf("%s: the default bootstrap has %v", o.API, bind)
		}
		o.CapRetransmitTimeout = true
		manager := parsedBootstrap(t, o).GetClusterManager()
		if options := manager.GetUpstreamBindConfig().GetSocketOptions(); len(options) != 1 || options[0].GetIntValue() != 1000 {
			t.Errorf("%s: the socket options are %v", o.API, options)
		}
		if o.API != REST && manager.GetLoadStatsConfig() == nil {
			t.Errorf("%s: Envoy would send no load reports", o.API)
		}
	}
}
