package provision

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/rollcall-fleet/rollcall/client"
)

func TestProductionServerSuggestsARouteThatNoDeployCanLose(t *testing.T) {
	const set, label = "\n    rollcall route set shop.example.org shop --ahead\n", "rollcall.route=shop.example.org"
	domains := []string{"example.org"}
	for name, tt := range map[string]struct {
		request            Request
		wantSet, wantLabel bool
	}{
		"real address": {Request{IP: private, Domains: domains}, true, false},
		"loopback":     {Request{Domains: domains}, false, true},
		"no domain":    {Request{IP: private}, false, false},
		"corrected":    {Request{IP: private, Domains: []string{"exmaple.org", "example.org"}}, true, false},
	} {
		out := initOutput(t, t.TempDir(), tt.request, emptyMachine())
		if strings.Contains(out, set) != tt.wantSet || strings.Contains(out, label) != tt.wantLabel {
			t.Errorf("%s: init prints\n%s", name, out)
		}
	}
}

func TestListedPortsComeFromTheServersFile(t *testing.T) {
	m := emptyMachine()
	m.eds.settings = settings{"http": {private.String() + ":8090"}, "xds": {":18001"}}
	if out := initOutput(t, t.TempDir(), Request{IP: private}, m); !strings.Contains(out, "7946 (TCP and UDP), 8090 and 18001 on") {
		t.Errorf("init prints\n%s", out)
	}
}

func TestInitPrintsNoCredentialsOfTheCA(t *testing.T) {
	ca := httptest.NewServer(http.NotFoundHandler())
	defer ca.Close()
	for scheme, want := range map[string]string{"http": "/dir responds with status 404", "https": "HTTP response to HTTPS"} {
		var out strings.Builder
		printHTTPS(t.Context(), &out, client.Setup{ACMEDirectory: scheme + "://token:swordfish@" + ca.Listener.Addr().String() + "/dir"})
		if got := out.String(); !strings.Contains(got, want) || strings.Contains(got, "token") || strings.Contains(got, "swordfish") {
			t.Errorf("got %q, want %q without the credentials", got, want)
		}
	}
}
