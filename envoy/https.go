package envoy

import (
	"errors"
	"fmt"
	"net/netip"
	"strings"
	"time"

	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	listenerv3 "github.com/envoyproxy/go-control-plane/envoy/config/listener/v3"
	hcmv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/network/http_connection_manager/v3"
	tlsv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/transport_sockets/tls/v3"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/envoyconfig"
)

// HTTPS has Envoy's listener speak HTTPS, HTTP/2 and HTTP/1.1.
type HTTPS struct {
	// Certificates are chosen by the name that a client asks for, an exact one before a wildcard. The first is also for
	// clients that ask for another name, or for none. Without any the listener stays closed. With Options.Dynamic it takes
	// requests for their names alone, and for IP addresses.
	Certificates []Certificate

	// Redirect is a second listener, whose clients are sent to HTTPS. It passes the challenges of ACME to Challenges, by default
	// DefaultChallenges. Zero: none.
	Redirect, Challenges netip.AddrPort

	// ProxyProtocol has a load balancer in front of Envoy say from where a connection comes, by the PROXY protocol. Then each connection must
	// begin with it, and whoever can connect can claim any address.
	ProxyProtocol bool

	HSTS    time.Duration // for how long browsers are to use HTTPS alone for a host that they have seen; 0: they are not told
	GRPCWeb bool          // take gRPC from browsers, too
}

// Certificate is one that Envoy shows.
type Certificate struct {
	Names      []string // in lower case; *.example.org is for all names below it. No two certificates have the same
	Chain, Key string   // PEM files, which Envoy reads when it starts
	Followed   string   // a file with the bytes of CertificateFile in place of both, which Envoy follows; "": none
}

func (h *HTTPS) check() error {
	if h == nil {
		return nil
	}
	if h.HSTS < 0 || h.HSTS%time.Second != 0 {
		return fmt.Errorf("https: hsts is %s: want whole seconds", h.HSTS)
	}
	for what, addr := range map[string]netip.AddrPort{"redirect": h.Redirect, "challenges": h.Challenges} {
		if addr.Addr().Zone() != "" {
			return fmt.Errorf("https: %s address is %q: want ip:port", what, addr)
		}
	}
	seen := make(map[string]bool)
	for _, c := range h.Certificates {
		if c.Followed == "" && (c.Chain == "" || c.Key == "") {
			return errors.New("https: a certificate lacks its file or that of its key")
		}
		for _, name := range c.Names {
			if !fleet.IsHostName(strings.TrimPrefix(name, "*.")) || name != strings.ToLower(name) {
				return fmt.Errorf("https: %q is not a host name in lower case", name)
			}
			if seen[name] {
				return fmt.Errorf("https: two certificates are for %q: want one", name)
			}
			seen[name] = true
		}
	}
	return nil
}

// httpsListeners are those of Options.HTTPS.
func (b *builder) httpsListeners() (all []*listenerv3.Listener) {
	if b.HTTPS.Redirect.IsValid() {
		all = append(all, b.redirect())
	}
	if len(b.HTTPS.Certificates) > 0 {
		all = append(all, b.encrypted())
	}
	return all
}

// managed are the filters of a chain for these names.
func (b *builder) managed(names []string) []*listenerv3.Filter {
	manager := b.edge()
	b.switched(manager)
	b.SelectByHeader(manager, b.Subsets)
	if b.Dynamic {
		envoyconfig.UseRDS(manager)
		b.onlyFor(manager, names)
	} else {
		manager.RouteSpecifier = &hcmv3.HttpConnectionManager_RouteConfig{RouteConfig: b.routes()}
	}
	return b.Filters(manager)
}

func (b *builder) encrypted() *listenerv3.Listener {
	listener := &listenerv3.Listener{
		Name:            "https",
		Address:         socketOfAll(b.Options.Listener),
		ListenerFilters: append(b.callers(), b.tlsInspector()),
	}
	// Each certificate has a chain of its own: a new one ends no connection of the others.
	var all []string
	for _, c := range b.HTTPS.Certificates {
		if all = append(all, c.Names...); len(c.Names) > 0 {
			chain := b.chain(c, b.managed(c.Names))
			chain.FilterChainMatch = &listenerv3.FilterChainMatch{ServerNames: c.Names}
			listener.FilterChains = append(listener.FilterChains, chain)
		}
	}
	listener.DefaultFilterChain = b.chain(b.HTTPS.Certificates[0], b.managed(all)) // load balancers name no host
	return listener
}

func (b *builder) chain(c Certificate, filters []*listenerv3.Filter) *listenerv3.FilterChain {
	common := &tlsv3.CommonTlsContext{
		TlsParams:     &tlsv3.TlsParameters{TlsMinimumProtocolVersion: tlsv3.TlsParameters_TLSv1_2, TlsMaximumProtocolVersion: tlsv3.TlsParameters_TLSv1_3},
		AlpnProtocols: []string{"h2", "http/1.1"},
	}
	if c.Followed == "" {
		common.TlsCertificates = []*tlsv3.TlsCertificate{{CertificateChain: file(c.Chain), PrivateKey: file(c.Key)}}
	}
	Followed{Certificate: c.Followed}.followSecrets(common)
	return &listenerv3.FilterChain{
		Filters:                       filters,
		TransportSocketConnectTimeout: durationpb.New(handshakeTimeout),
		TransportSocket: &corev3.TransportSocket{
			Name:       "envoy.transport_sockets.tls",
			ConfigType: &corev3.TransportSocket_TypedConfig{TypedConfig: b.Any(&tlsv3.DownstreamTlsContext{CommonTlsContext: common})},
		},
	}
}

// socketOfAll is socket, but that of all addresses of IPv6 includes those of IPv4, as with other servers.
func socketOfAll(addr netip.AddrPort) *corev3.Address {
	address := socket(addr)
	address.GetSocketAddress().Ipv4Compat = addr.Addr() == netip.IPv6Unspecified()
	return address
}
