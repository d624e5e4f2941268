package envoy

import (
	"encoding/json"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	listenerv3 "github.com/envoyproxy/go-control-plane/envoy/config/listener/v3"
	hcmv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/network/http_connection_manager/v3"
	tlsv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/transport_sockets/tls/v3"
	discoveryv3 "github.com/envoyproxy/go-control-plane/envoy/service/discovery/v3"
	"google.golang.org/protobuf/encoding/protojson"

	"github.com/rollcall-fleet/rollcall/internal/certs"
)

// tlsOf returns the TLS context of a filter chain.
func tlsOf(t *testing.T, chain *listenerv3.FilterChain) *tlsv3.CommonTlsContext {
	t.Helper()
	context := new(tlsv3.DownstreamTlsContext)
	if err := chain.GetTransportSocket().GetTypedConfig().UnmarshalTo(context); err != nil {
		t.Fatal(err)
	}
	return context.GetCommonTlsContext()
}

func TestHTTPSListenerSelectsCertificatesBySNI(t *testing.T) {
	boot := parsedBootstrap(t, Options{API: DeltaADS, Dynamic: true, HTTPS: &HTTPS{Certificates: []Certificate{
		{Names: []string{"shop.test", "www.shop.test"}, Chain: "shop.crt", Key: "shop.key"}, {Names: []string{"*.test"}, Followed: "wild.json"},
	}}})
	listener := boot.GetStaticResources().GetListeners()[0]
	chains := listener.GetFilterChains()
	if names := chains[0].GetFilterChainMatch().GetServerNames(); !slices.Equal(names, []string{"shop.test", "www.shop.test"}) {
		t.Errorf("the first filter chain matches %q, want shop.test and www.shop.test", names)
	}
	for _, chain := range []*listenerv3.FilterChain{chains[0], listener.GetDefaultFilterChain()} {
		if got := tlsOf(t, chain).GetTlsCertificates()[0].GetPrivateKey().GetFilename(); got != "shop.key" {
			t.Errorf("the key file is %q, want shop.key", got)
		}
	}
	secret := tlsOf(t, chains[1]).GetTlsCertificateSdsSecretConfigs()[0]
	if got := secret.GetSdsConfig().GetPathConfigSource().GetPath(); got != "wild.json" {
		t.Errorf("the SDS path is %q, want wild.json", got)
	}
	if got := tlsOf(t, chains[1]).GetAlpnProtocols(); !slices.Equal(got, []string{"h2", "http/1.1"}) {
		t.Errorf("the ALPN protocols are %q, want h2 and http/1.1", got)
	}
	manager := new(hcmv3.HttpConnectionManager)
	if err := chains[0].GetFilters()[0].GetTypedConfig().UnmarshalTo(manager); err != nil || manager.GetRds().GetRouteConfigName() != "rollcall" {
		t.Errorf("the RDS configuration is %v (%v), want the route configuration rollcall", manager.GetRds(), err)
	}
	if boot.GetDynamicResources().GetLdsConfig() != nil || boot.GetNode().GetMetadata().GetFields()["rollcall"].GetStructValue().GetFields()["listen"] != nil {
		t.Error("the bootstrap also requests a listener from the EDS servers, want only the static listener")
	}
}

func TestBootstrapRejectsInvalidHTTPSCertificateOptions(t *testing.T) {
	for want, h := range map[string]HTTPS{
		"lacks its chain file or its key file":  {Certificates: []Certificate{{Names: []string{"a.test"}, Chain: "c"}}},
		`"A.test" is not a host name`:           {Certificates: []Certificate{{Names: []string{"A.test"}, Followed: "c"}}},
		`two certificates are for "a.test"`:     {Certificates: []Certificate{{Names: []string{"a.test"}, Followed: "c"}, {Names: []string{"a.test"}, Followed: "d"}}},
		`"www*.test" is not a host name in low`: {Certificates: []Certificate{{Names: []string{"www*.test"}, Followed: "c"}}},
	} {
		if _, err := Bootstrap(Options{API: ADS, Dynamic: true, HTTPS: &h}); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("error %v, want %q", err, want)
		}
	}
}

// A real Envoy reads the generated files.
func TestEnvoyLoadsListenersAndCertificatesFromWatchedFiles(t *testing.T) {
	dir := t.TempDir()
	if err := certs.Init(certs.InitOptions{Dir: filepath.Join(dir, "certs")}); err != nil {
		t.Fatal(err)
	}
	chain, err := os.ReadFile(filepath.Join(dir, "certs", "eds.pem"))
	if err != nil {
		t.Fatal(err)
	}
	put := func(name string, content []byte, err error) string {
		path := filepath.Join(dir, name)
		if err == nil {
			err = os.WriteFile(path, content, 0o600)
		}
		if err != nil {
			t.Fatal(err)
		}
		return path
	}
	content, err := CertificateFile(filepath.Join(dir, "certificate.json"), chain, filepath.Join(dir, "certs", "eds-key.pem"))
	certificate := put("certificate.json", content, err)
	o := Options{API: ADS, EDS: noServer, Listener: anyPort, Followed: Followed{Listeners: filepath.Join(dir, "listeners.json")}}
	o.HTTPS = &HTTPS{
		Certificates: []Certificate{{Names: []string{"localhost"}, Followed: certificate}},
		Redirect:     anyPort, ProxyProtocol: true, HSTS: time.Hour, GRPCWeb: true,
	}
	content, err = Listeners(o)
	put("listeners.json", content, err)
	response := new(discoveryv3.DiscoveryResponse)
	if err := protojson.Unmarshal(content, response); err != nil || len(response.GetResources()) != 2 {
		t.Fatalf("the listeners file has %d resources (%v), want 2", len(response.GetResources()), err)
	}
	o.InitialFetchTimeout = 100 * time.Millisecond
	r := start(t, o)
	r.awaitReady(t)
	_, _, body := get(t, r.admin+"/certs", "")
	var shown struct {
		Certificates []struct {
			Chain []struct {
				Days string `json:"days_until_expiration"`
			} `json:"cert_chain"`
		}
	}
	if err := json.Unmarshal([]byte(body), &shown); err != nil || len(shown.Certificates) == 0 || len(shown.Certificates[0].Chain) != 1 {
		t.Errorf("Envoy's /certs returns %s (%v), want a chain of one certificate", body, err)
	}
}
