package envoyconfig

import (
	"testing"
	"time"
)

// A test with real timers cannot check these relations reliably, because their margins are fractions of a second.
func TestEndpointTimeoutsFitLinuxAndCommonServers(t *testing.T) {
	const synRetransmit, gunicornKeepAlive = time.Second, 2 * time.Second
	if DefaultConnectTimeout <= synRetransmit || endpointIdleTimeout < DefaultConnectTimeout ||
		endpointIdleTimeout > gunicornKeepAlive-500*time.Millisecond {
		t.Errorf("the connect timeout is %s, and the idle timeout is %s", DefaultConnectTimeout, endpointIdleTimeout)
	}
	if seconds := EndpointKeepaliveIdleSeconds + EndpointKeepaliveProbes*EndpointKeepaliveIntervalSeconds; seconds >= 30 {
		t.Errorf("a vanished machine is noticed after %d s", seconds)
	}
}

func TestOnlyOutsideCallersGetLowerLimits(t *testing.T) {
	var b Builder
	public := b.connectionManager(Listener{Public: true}, Site{}, false)
	if window := public.GetHttp2ProtocolOptions().GetInitialConnectionWindowSize().GetValue(); window == 0 || window > 48<<20 {
		t.Errorf("an outside connection has a window of %d bytes", window)
	}
	if window := public.GetHttp2ProtocolOptions().GetInitialStreamWindowSize().GetValue(); window < 1<<20 {
		t.Errorf("an outside caller can upload only %d bytes per round trip", window)
	}
	plain := b.connectionManager(Listener{}, Site{}, false)
	if plain.GetHttp2ProtocolOptions().GetMaxConcurrentStreams() != nil || plain.GetCommonHttpProtocolOptions().GetIdleTimeout() != nil {
		t.Errorf("a plain listener has lower limits than Envoy's defaults: %v", plain)
	}
}
