package regapi

import (
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"strings"

	"github.com/rollcall-fleet/rollcall/internal/config/userinput"
)

// BrowserFilter detects requests that a web page from another site makes through a browser. It covers cross-site
// request forgery and DNS rebinding. In DNS rebinding, a foreign host name is made to resolve to this port, which shows
// in the Host header that the browser sends.
type BrowserFilter struct {
	listenAddr   netip.Addr
	allowedHosts map[string]bool // Host names that the operator has allowed.
	crossOrigin  *http.CrossOriginProtection
}

// NewBrowserFilter returns a filter for a port that listens on listenAddr. It also accepts the host names in
// allowedHosts, which the operator has configured. The name "*" accepts any host.
func NewBrowserFilter(listenAddr netip.Addr, allowedHosts []string) *BrowserFilter {
	f := &BrowserFilter{
		listenAddr:   listenAddr.Unmap(),
		allowedHosts: make(map[string]bool),
		crossOrigin:  http.NewCrossOriginProtection(),
	}
	for _, name := range allowedHosts {
		f.allowedHosts[normalizeHost(userinput.Host(name))] = true
	}
	return f
}

// AllowsHost reports whether a Host header, with or without a port, refers to this listener.
func (f *BrowserFilter) AllowsHost(host string) bool {
	name := normalizeHost(HostOf(host))
	if name == "localhost" || f.allowedHosts[name] || f.allowedHosts["*"] {
		return true
	}
	ip, err := netip.ParseAddr(name)
	if err != nil {
		return false
	}
	ip = ip.Unmap()
	// A listener on every interface does not know its own addresses. Accepting any IP address is safe, because DNS
	// rebinding needs a host name.
	return ip.IsLoopback() || ip == f.listenAddr || f.listenAddr.IsUnspecified()
}

// CheckOrigin returns an error if r is a state-changing request from a page of another site.
func (f *BrowserFilter) CheckOrigin(r *http.Request) error {
	err := f.crossOrigin.Check(r)
	// Browsers send Sec-Fetch-Site only over HTTPS and to their own machine, and then it decides. Without it, Check
	// compares Origin with Host, which fails behind a reverse proxy.
	if err != nil && r.Header.Get("Sec-Fetch-Site") == "" && f.isAllowedOrigin(r.Header.Get("Origin")) {
		return nil
	}
	return err
}

// isAllowedOrigin reports whether the operator has allowed the origin's host. A reverse proxy on that host may have
// replaced the Host header, so that it no longer matches the origin.
func (f *BrowserFilter) isAllowedOrigin(origin string) bool {
	u, err := url.Parse(origin)
	return err == nil && f.allowedHosts[normalizeHost(u.Hostname())]
}

// HostOf returns a Host header without its port.
func HostOf(host string) string {
	if name, _, err := net.SplitHostPort(host); err == nil {
		return name
	}
	return strings.Trim(host, "[]")
}

func normalizeHost(name string) string { return strings.ToLower(strings.TrimSuffix(name, ".")) }
