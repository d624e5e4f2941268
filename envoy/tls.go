package envoy

import (
	"errors"
	"fmt"
	"net/netip"
	"strings"

	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	tlsv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/transport_sockets/tls/v3"
	matcherv3 "github.com/envoyproxy/go-control-plane/envoy/type/matcher/v3"

	"github.com/rollcall-fleet/rollcall/fleet"
)

// TLS secures Envoy's connections to the EDS servers, over both gRPC and REST. Envoy reads the files itself at startup,
// so the paths must be valid where Envoy runs.
type TLS struct {
	CA        string // PEM file with the CAs that sign the servers' certificates. Empty disables TLS.
	Cert, Key string // PEM files with Envoy's client certificate chain and key. Set both or neither.

	// Name is the DNS name or IP address that the servers' certificates must contain. If it is empty, any host in
	// Options.EDS is accepted.
	Name string
}

func (t TLS) check() error {
	if t.CA == "" && t != (TLS{}) {
		return errors.New("tls: no CA is given, so any server would be trusted")
	}
	if (t.Cert == "") != (t.Key == "") {
		return errors.New("tls: only one of certificate and key is set: want both or none")
	}
	for _, path := range []string{t.CA, t.Cert, t.Key} {
		if err := checkText("tls: path", path); err != nil {
			return err
		}
	}
	if _, err := netip.ParseAddr(t.Name); t.Name != "" && err != nil && !fleet.IsHostName(t.Name) {
		return fmt.Errorf("tls: name %q is neither an IP address nor a DNS name", t.Name)
	}
	return nil
}

// transportSocket returns the TLS configuration for the EDS servers' cluster, or nil without TLS.
func (b *builder) transportSocket() *corev3.TransportSocket {
	if b.TLS.CA == "" {
		return nil
	}
	protocol := "h2" // gRPC servers reject clients that do not offer h2 through ALPN.
	if b.API == REST {
		protocol = "http/1.1"
	}
	common := &tlsv3.CommonTlsContext{
		// By default, Envoy negotiates at most TLS 1.2 as a client.
		TlsParams: &tlsv3.TlsParameters{
			TlsMinimumProtocolVersion: tlsv3.TlsParameters_TLSv1_2,
			TlsMaximumProtocolVersion: tlsv3.TlsParameters_TLSv1_3,
		},
		AlpnProtocols: []string{protocol},
		ValidationContextType: &tlsv3.CommonTlsContext_ValidationContext{ValidationContext: &tlsv3.CertificateValidationContext{
			TrustedCa:                 fileSource(b.TLS.CA),
			MatchTypedSubjectAltNames: b.serverNameMatchers(),
		}},
	}
	if b.TLS.Cert != "" {
		common.TlsCertificates = []*tlsv3.TlsCertificate{
			{CertificateChain: fileSource(b.TLS.Cert), PrivateKey: fileSource(b.TLS.Key)},
		}
	}
	b.Followed.watchSecrets(common)
	return &corev3.TransportSocket{
		Name: "envoy.transport_sockets.tls",
		ConfigType: &corev3.TransportSocket_TypedConfig{TypedConfig: b.Any(
			&tlsv3.UpstreamTlsContext{CommonTlsContext: common, Sni: b.sni()},
		)},
	}
}

// serverNameMatchers returns the names that Envoy accepts in an EDS server's certificate. One match is enough.
func (b *builder) serverNameMatchers() (names []*tlsv3.SubjectAltNameMatcher) {
	for _, host := range b.serverHosts() {
		kind := tlsv3.SubjectAltNameMatcher_DNS
		if _, err := netip.ParseAddr(host); err == nil {
			kind = tlsv3.SubjectAltNameMatcher_IP_ADDRESS
		}
		names = append(names, &tlsv3.SubjectAltNameMatcher{SanType: kind, Matcher: &matcherv3.StringMatcher{
			MatchPattern: &matcherv3.StringMatcher_Exact{Exact: host},
		}})
	}
	return names
}

// serverHosts returns the hosts to expect in the EDS servers' certificates: TLS.Name if it is set, and otherwise the
// host of each server.
func (b *builder) serverHosts() []string {
	if ip, err := netip.ParseAddr(b.TLS.Name); err == nil {
		return []string{ip.Unmap().String()}
	}
	if b.TLS.Name != "" {
		return []string{trimTrailingDot(b.TLS.Name)}
	}
	var hosts []string
	for _, s := range b.EDS {
		host, _, _ := splitServer(s) // check has already validated the address.
		hosts = append(hosts, trimTrailingDot(host))
	}
	return hosts
}

// trimTrailingDot returns a DNS name without its trailing dot, which is the form used in certificates and SNI.
func trimTrailingDot(name string) string { return strings.TrimSuffix(name, ".") }

// sni returns the DNS name that all servers share, or "" if there is none. An IP address must not be sent as SNI (RFC
// 6066, section 3).
func (b *builder) sni() string {
	hosts := b.serverHosts()
	for _, host := range hosts {
		if _, err := netip.ParseAddr(host); err == nil || host != hosts[0] {
			return ""
		}
	}
	return hosts[0]
}

func fileSource(path string) *corev3.DataSource {
	return &corev3.DataSource{Specifier: &corev3.DataSource_Filename{Filename: path}}
}
