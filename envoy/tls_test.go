package envoy

import (
	"slices"
	"strings"
	"testing"

	tlsv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/transport_sockets/tls/v3"
)

func TestXDSClusterVerifiesServerNamesAndPresentsTheClientCertificate(t *testing.T) {
	tests := []struct {
		name    string
		o       Options
		names   []string
		sni     string
		ownCert bool
	}{
		{"addresses", Options{API: GRPC, EDS: []string{"10.0.0.1:1", "[::1]:1"}, TLS: TLS{CA: "ca", Cert: "c", Key: "k"}},
			[]string{"IP_ADDRESS 10.0.0.1", "IP_ADDRESS ::1"}, "", true},
		{"addresses in long forms", Options{API: Delta, EDS: []string{"[2001:DB8:0:0:0:0:0:1]:1", "[::ffff:10.0.0.1]:1"}, TLS: TLS{CA: "ca"}}, []string{"IP_ADDRESS 2001:db8::1", "IP_ADDRESS 10.0.0.1"}, "", false},
		{"Name is an address in long form", Options{API: Delta, EDS: []string{"a.test:1"}, TLS: TLS{CA: "ca", Name: "2001:db8::0001"}}, []string{"IP_ADDRESS 2001:db8::1"}, "", false},
		{"a name with a dot at its end", Options{API: GRPC, EDS: []string{"eds.test.:1"}, TLS: TLS{CA: "ca"}}, []string{"DNS eds.test"}, "eds.test", false},
		{"a name", Options{API: REST, EDS: []string{"eds.test:1"}, TLS: TLS{CA: "ca"}}, []string{"DNS eds.test"}, "eds.test", false},
		{"two names", Options{API: Delta, EDS: []string{"a.test:1", "b.test:1"}, TLS: TLS{CA: "ca"}}, []string{"DNS a.test", "DNS b.test"}, "", false},
		{"Name applies to all servers", Options{API: DeltaADS, EDS: []string{"a.test:1", "10.0.0.1:1"}, TLS: TLS{CA: "ca", Name: "eds"}}, []string{"DNS eds"}, "eds", false},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			boot := parsedBootstrap(t, tt.o)
			context := new(tlsv3.UpstreamTlsContext)
			if err := clusterOf(t, boot, "xds_cluster").GetTransportSocket().GetTypedConfig().UnmarshalTo(context); err != nil {
				t.Fatal(err)
			}
			common := context.GetCommonTlsContext()
			var names []string
			for _, m := range common.GetValidationContext().GetMatchTypedSubjectAltNames() {
				names = append(names, m.GetSanType().String()+" "+m.GetMatcher().GetExact())
			}
			if !slices.Equal(names, tt.names) || context.GetSni() != tt.sni {
				t.Errorf("names %q, sni %q, want %q, %q", names, context.GetSni(), tt.names, tt.sni)
			}
			if got := common.GetValidationContext().GetTrustedCa().GetFilename(); got != "ca" {
				t.Errorf("the trusted CA is %q, want ca", got)
			}
			if own := common.GetTlsCertificates(); (len(own) == 1) != tt.ownCert || (tt.ownCert && own[0].GetPrivateKey().GetFilename() != "k") {
				t.Errorf("the client certificates are %v, want one only if Cert and Key are set", own)
			}
			want := "h2"
			if tt.o.API == REST {
				want = "http/1.1"
			}
			if got := common.GetAlpnProtocols(); !slices.Equal(got, []string{want}) {
				t.Errorf("protocols %q, want %q", got, want)
			}
		})
	}
	if socket := clusterOf(t, parsedBootstrap(t, Options{API: GRPC}), "xds_cluster").GetTransportSocket(); socket != nil {
		t.Errorf("without TLS the transport socket is %v, want none", socket)
	}
}

func TestBootstrapRejectsInvalidTLSOptions(t *testing.T) {
	for o, want := range map[TLS]string{
		{Cert: "c", Key: "k"}:    "no CA is given",
		{Name: "eds"}:            "no CA is given",
		{CA: "ca", Cert: "c"}:    "want both or none",
		{CA: "ca", Key: "k"}:     "want both or none",
		{CA: "c\na"}:             "unprintable",
		{CA: "ca", Name: "e ds"}: "neither an IP address nor a DNS name",
	} {
		if _, err := Bootstrap(Options{API: GRPC, TLS: o}); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%+v: error %v, want %q", o, err, want)
		}
	}
}
