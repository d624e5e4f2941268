package https

import (
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/http/httputil"
	"net/url"
	"os"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/e2e/harness/pebble"
	"github.com/rollcall-fleet/rollcall/internal/certs"
	"github.com/rollcall-fleet/rollcall/internal/certs/sitekeys"
)

// startCDN starts a proxy on SpareHost in front of the Envoy on FirstEdge. It passes plain HTTP on, until redirects is set.
func startCDN(f *pebble.Fleet, redirects *atomic.Bool) {
	transport := &http.Transport{
		DialContext:       f.Dialer(pebble.SpareHost),
		TLSClientConfig:   &tls.Config{RootCAs: f.Roots, ServerName: pebble.ShopHost},
		DisableKeepAlives: true,
	}
	server := &http.Server{ReadHeaderTimeout: harness.Timeout, Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		origin := &url.URL{Scheme: "http", Host: f.Addr(pebble.FirstEdge)}
		switch {
		case r.TLS != nil:
			origin.Scheme = "https"
		case redirects.Load():
			http.Redirect(w, r, "https://"+pebble.ShopHost+r.URL.Path, http.StatusMovedPermanently)
			return
		}
		proxy := httputil.NewSingleHostReverseProxy(origin)
		proxy.Transport = transport
		proxy.ServeHTTP(w, r)
	})}
	f.T.Cleanup(func() { _ = server.Close() })
	plain, secure := f.Listen(pebble.SpareHost, ":80"), f.Listen(pebble.SpareHost, ":443")
	certificate := must.Get(tls.LoadX509KeyPair(f.Dir+"/pebble.pem", f.Dir+"/pebble-key.pem"))(f.T) // The CA accepts any.
	for _, lis := range []net.Listener{plain, tls.NewListener(secure, &tls.Config{Certificates: []tls.Certificate{certificate}})} {
		go func() { _ = server.Serve(lis) }()
	}
}

func TestReleaseCertificateIsRenewedBehindACDNThatRedirectsToHTTPS(t *testing.T) {
	harness.Parallel(t)
	f := pebble.New(t, pebble.SpareHost)
	var redirects atomic.Bool
	startCDN(f, &redirects)
	startServers(f, false)
	const ownHost = "example.org" // It is a part of ShopHost.
	dir := t.TempDir()
	chain, key, err := must.Get(certs.NewCA("own", 0))(t).Issue(certs.Leaf{Hosts: []string{ownHost}})
	must.NoError(t, errors.Join(err, os.WriteFile(dir+"/own.crt", chain, 0o600), os.WriteFile(dir+"/own.key", key, 0o600)))
	addEnvoy(f, pebble.FirstEdge, "edge", "--tls-dir "+dir+" --trusted-proxies "+pebble.SpareHost+"/32")
	f.Script(pebble.FirstServer, "rollcall route set "+ownHost+" shop; rollcall route set "+pebble.ShopHost+"/api shop")
	first := awaitCertificate(f, pebble.ShopHost, nil, pebble.FirstEdge)

	// The challenges need no login, so they pass although the login service is missing.
	f.Script(pebble.FirstServer, "rollcall set shop --forward-auth gate/check --ahead --wait")
	redirects.Store(true)
	f.Script(pebble.FirstServer, httpsPageCommand(f, "rollcall certs renew"))
	second := awaitCertificate(f, pebble.ShopHost, first, pebble.FirstEdge)
	expectIssued(f, 2)
	f.Script(pebble.FirstServer, "rollcall set shop --users ann --allow 198.51.100.0/24 --wait")
	f.Script(pebble.FirstServer, httpsPageCommand(f, "rollcall certs renew"))
	awaitCertificate(f, pebble.ShopHost, second, pebble.FirstEdge)
	expectIssued(f, 3)
	f.Script(pebble.FirstServer, "rollcall set shop --forward-auth auto --wait")

	// The application still gets the challenges of a host with its own certificate. Some CDNs send no server name.
	for host, want := range map[string]string{pebble.ShopHost: "token.", ownHost: "seen-forwarded-for"} {
		for _, target := range []string{host, pebble.FirstEdge} {
			got := f.Script(pebble.CAHost, fmt.Sprintf("curl -sSik --noproxy '*' --connect-to ::%s: -H 'Host: %s' https://%s%stoken",
				pebble.FirstEdge, host, target, sitekeys.ChallengePath))
			if !strings.Contains(got, want) {
				t.Errorf("the challenge of %s at %s lacks %q:\n%s", host, target, want, got)
			}
		}
	}
}
