package registration

import (
	"bytes"
	"encoding/json"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
)

// The proxy replaces the Host header, as nginx does by default, so the responses list only the EDS server's own address.
func TestReleaseClientsOfTheDocumentationDeregisterTheirInstanceThroughTheirProxy(t *testing.T) {
	harness.Parallel(t)
	h := harness.New(t)
	h.Service = "shop"
	h.AddEDS()
	var instances sync.Map // By method and address.
	proxy := httptest.NewServer(&httputil.ReverseProxy{FlushInterval: -1, Rewrite: func(r *httputil.ProxyRequest) {
		r.SetURL(&url.URL{Scheme: "http", Host: h.Addresses.HTTP})
		if r.Out.Body == nil {
			return
		}
		body, _ := io.ReadAll(r.Out.Body) // A truncated body fails the comparison below.
		r.Out.Body = io.NopCloser(bytes.NewReader(body))
		var sent struct{ Instance string }
		if json.Unmarshal(body, &sent) == nil && sent.Instance != "" {
			instances.Store(r.In.Method+" "+strings.TrimPrefix(r.In.URL.Path, "/register/shop/"), sent.Instance)
		}
	}})
	t.Cleanup(proxy.Close)
	p := newSampleFleet(h, t.TempDir(), "EDS="+proxy.URL)
	for name, command := range sampleCommands {
		program, addr := p.start(name, command...)
		p.awaitRenewal(h.API, name, addr)
		p.stop(program, syscall.SIGTERM)
		registered, _ := instances.Load(http.MethodPut + " " + addr)
		if deleted, ok := instances.Load(http.MethodDelete + " " + addr); !ok || deleted != registered {
			t.Errorf("%s registered the instance %v, and the proxy saw the DELETE of %v", name, registered, deleted)
		}
	}
}
