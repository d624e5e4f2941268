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

// HTTPS configures Envoy's listener to serve HTTP/2 and HTTP/1.1 over TLS.
type HTTPS struct {
	// Certificates are selected by the server name (SNI) that a caller sends, with exact names taking precedence over
	// wildcards. The first certificate is also the default for callers that send an unknown name or none. Without any
	// certificate, the listener stays closed. With Options.Dynamic, it only accepts requests for the certificates'
	// names and for IP addresses.
	Certificates []Certificate

	// Redirect is the address of a second listener, which redirects HTTP to HTTPS. The zero value disables it. That
	// listener forwards ACME challenges to Challenges, which defaults to DefaultChallenges.
	Redirect, Challenges netip.AddrPort

	// ProxyProtocol makes Envoy take the caller's address from a load balancer's PROXY protocol header. Every
	// connection must then start with that header, and anyone who can connect can claim any address.
	ProxyProtocol bool

	HSTS    time.Duration // How long browsers should use only HTTPS for a host. Zero sends no HSTS header.
	GRPCWeb bool          // Whether to accept gRPC-Web requests from browsers.
}

// Certificate is a certificate that Envoy presents to callers.
type Certificate struct {
	// Lower-case host names, or wildcards such as *.example.org. No two certificates may share a name.
	Names      []string
	Chain, Key string // Paths of PEM files, which Envoy reads at startup.
	// Followed is the optional path of a file, written with CertificateFile, that Envoy watches and reloads. It
	// replaces Chain and Key.
	Followed string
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
			return errors.New("https: a certificate lacks its chain file or its key file")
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

// httpsListeners returns the redirect and TLS listeners that Options.HTTPS describes.
func (b *builder) httpsListeners() (all []*listenerv3.Listener) {
	if b.HTTPS.Redirect.IsValid() {
		all = append(all, b.redirectListener())
	}
	if len(b.HTTPS.Certificates) > 0 {
		all = append(all, b.tlsListener())
	}
	return all
}

// httpsFilters returns the network filters for the filter chain that serves the given host names.
func (b *builder) httpsFilters(names []string) []*listenerv3.Filter {
	manager := b.edgeConnectionManager()
	b.addOptionalFilters(manager)
	b.SelectByHeader(manager, b.Subsets)
	if b.Dynamic {
		envoyconfig.UseRDS(manager)
		b.restrictHosts(manager, names)
	} else {
		manager.RouteSpecifier = &hcmv3.HttpConnectionManager_RouteConfig{RouteConfig: b.routes()}
	}
	return b.Filters(manager)
}

func (b *builder) tlsListener() *listenerv3.Listener {
	listener := &listenerv3.Listener{
		Name:            "https",
		Address:         dualStackAddress(b.Options.Listener),
		ListenerFilters: append(b.proxyProtocolFilters(), b.tlsInspector()),
	}
	// Each certificate has its own filter chain, so adding one does not close the connections of the others.
	var allNames []string
	for _, c := range b.HTTPS.Certificates {
		if allNames = append(allNames, c.Names...); len(c.Names) > 0 {
			chain := b.tlsFilterChain(c, b.httpsFilters(c.Names))
			chain.FilterChainMatch = &listenerv3.FilterChainMatch{ServerNames: c.Names}
			listener.FilterChains = append(listener.FilterChains, chain)
		}
	}
	// The default chain serves callers that send an unknown server name or none, such as load balancers.
	listener.DefaultFilterChain = b.tlsFilterChain(b.HTTPS.Certificates[0], b.httpsFilters(allNames))
	return listener
}

func (b *builder) tlsFilterChain(c Certificate, filters []*listenerv3.Filter) *listenerv3.FilterChain {
	common := &tlsv3.CommonTlsContext{
		TlsParams: &tlsv3.TlsParameters{
			TlsMinimumProtocolVersion: tlsv3.TlsParameters_TLSv1_2,
			TlsMaximumProtocolVersion: tlsv3.TlsParameters_TLSv1_3,
		},
		AlpnProtocols: []string{"h2", "http/1.1"},
	}
	if c.Followed == "" {
		common.TlsCertificates = []*tlsv3.TlsCertificate{
			{CertificateChain: fileSource(c.Chain), PrivateKey: fileSource(c.Key)},
		}
	}
	Followed{Certificate: c.Followed}.watchSecrets(common)
	return &listenerv3.FilterChain{
		Filters:                       filters,
		TransportSocketConnectTimeout: durationpb.New(handshakeTimeout),
		TransportSocket: &corev3.TransportSocket{
			Name: "envoy.transport_sockets.tls",
			ConfigType: &corev3.TransportSocket_TypedConfig{
				TypedConfig: b.Any(&tlsv3.DownstreamTlsContext{CommonTlsContext: common}),
			},
		},
	}
}

// dualStackAddress is like socketAddress, but makes [::] accept IPv4 connections too, as other servers do.
func dualStackAddress(addr netip.AddrPort) *corev3.Address {
	address := socketAddress(addr)
	address.GetSocketAddress().Ipv4Compat = addr.Addr() == netip.IPv6Unspecified()
	return address
}
