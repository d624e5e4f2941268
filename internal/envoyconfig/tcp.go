package envoyconfig

import (
	"fmt"
	"net/netip"

	listenerv3 "github.com/envoyproxy/go-control-plane/envoy/config/listener/v3"
	originaldstv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/listener/original_dst/v3"
	tcpproxyv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/network/tcp_proxy/v3"
	typev3 "github.com/envoyproxy/go-control-plane/envoy/type/v3"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/wrapperspb"
)

// TCPStatPrefix begins the prefix of every TCP listener's statistics. The listener's port follows it.
const TCPStatPrefix = "tcp_"

// tcpConnectAttempts is how often Envoy tries to connect on behalf of one caller. Unlike an HTTP retry, an attempt does
// not avoid the endpoints that have failed. Least request even favours them, because they have no connections: if one
// of two endpoints is dead and the other is in use, Envoy picks the dead one 7 times out of 8. All 50 attempts then
// fail for about one connection in 800.
const tcpConnectAttempts = 50

// TCPListener builds a listener that forwards each connection to an endpoint of cluster. Of the settings, only
// DualStack, AccessLog and JSONLog apply.
func (b *Builder) TCPListener(addr netip.AddrPort, cluster string, settings ListenerSettings) *listenerv3.Listener {
	statPrefix := fmt.Sprint(TCPStatPrefix, addr.Port())
	proxy := &tcpproxyv3.TcpProxy{
		StatPrefix:         statPrefix,
		ClusterSpecifier:   &tcpproxyv3.TcpProxy_Cluster{Cluster: cluster},
		MaxConnectAttempts: wrapperspb.UInt32(tcpConnectAttempts),
		// Envoy's default of an hour would cut off connection pools and subscriptions. TCP keepalive on both sides closes
		// the connections whose peer has vanished.
		IdleTimeout: durationpb.New(0),
		// Only ring_hash and maglev use this.
		HashPolicy: []*typev3.HashPolicy{{
			PolicySpecifier: &typev3.HashPolicy_SourceIp_{SourceIp: &typev3.HashPolicy_SourceIp{}},
		}},
	}
	if settings.AccessLog {
		proxy.AccessLog = append(proxy.AccessLog, b.tcpAccessLog(settings))
	}
	listener := newListener("tcp "+addr.String(), addr, settings.DualStack)
	listener.StatPrefix = statPrefix
	listener.FilterChains = []*listenerv3.FilterChain{{Filters: []*listenerv3.Filter{{
		Name:       "envoy.filters.network.tcp_proxy",
		ConfigType: &listenerv3.Filter_TypedConfig{TypedConfig: b.Any(proxy)},
	}}}}
	return listener
}

// TCPCallsListenerName is the name of the result of TCPCallsListener.
const TCPCallsListenerName = "tcp calls"

// TCPTarget is a cluster, and the address at which callers reach it on any port.
type TCPTarget struct {
	Address netip.Addr
	Cluster string
}

// TCPCallsListener builds a listener that chooses the cluster by the address that the caller has dialed, before the firewall
// redirected the connection. Each target has its own filter chain, because Envoy then applies an added or removed target
// without closing the connections of the others. Any other change to this listener would close them all.
func (b *Builder) TCPCallsListener(addr netip.AddrPort, targets []TCPTarget) *listenerv3.Listener {
	listener := newListener(TCPCallsListenerName, addr, false)
	listener.StatPrefix = fmt.Sprint(TCPStatPrefix, addr.Port()) // A shutdown waits for the connections of such listeners.
	b.addListenerFilter(listener, "envoy.filters.listener.original_dst", &originaldstv3.OriginalDst{})
	for _, target := range targets {
		chain := b.TCPListener(addr, target.Cluster, ListenerSettings{}).FilterChains[0]
		only := netip.PrefixFrom(target.Address, target.Address.BitLen())
		chain.FilterChainMatch = &listenerv3.FilterChainMatch{PrefixRanges: cidrRanges([]netip.Prefix{only})}
		listener.FilterChains = append(listener.FilterChains, chain)
	}
	return listener
}
