package regapi

import (
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"strings"

	"github.com/rollcall-fleet/rollcall/internal/config/userinput"
)

// Pages recognises the requests of pages, by the names at which a port is asked. A page on another name that was made to point
// here (DNS rebinding) is recognised by the Host that the browser sends.
type Pages struct {
	listen netip.Addr
	names  map[string]bool // given by the operator
	sites  *http.CrossOriginProtection
}

// NewPages returns Pages for a port at listen, which operators have given further names; "*" is any.
func NewPages(listen netip.Addr, names []string) *Pages {
	p := &Pages{listen: listen.Unmap(), names: make(map[string]bool), sites: http.NewCrossOriginProtection()}
	for _, name := range names {
		p.names[normal(userinput.Host(name))] = true
	}
	return p
}

// Knows reports whether a Host header, with or without a port, names the port.
func (p *Pages) Knows(host string) bool {
	name := normal(HostOf(host))
	if name == "localhost" || p.names[name] || p.names["*"] {
		return true
	}
	ip, err := netip.ParseAddr(name)
	if err != nil {
		return false
	}
	ip = ip.Unmap()
	// A listener on every interface does not know its addresses; an IP address is
	// not a name that another site could own.
	return ip.IsLoopback() || ip == p.listen || p.listen.IsUnspecified()
}

// Foreign returns an error if a page of another site has a browser change something.
func (p *Pages) Foreign(r *http.Request) error {
	err := p.sites.Check(r)
	if err != nil && r.Header.Get("Sec-Fetch-Site") == "" && p.named(r.Header.Get("Origin")) {
		return nil
	}
	return err
}

// named reports whether a page comes from a host that the operator named. A reverse proxy there may
// have replaced the Host of its requests.
func (p *Pages) named(origin string) bool {
	u, err := url.Parse(origin)
	return err == nil && p.names[normal(u.Hostname())]
}

// HostOf returns a Host header without its port.
func HostOf(host string) string {
	if name, _, err := net.SplitHostPort(host); err == nil {
		return name
	}
	return strings.Trim(host, "[]")
}

func normal(name string) string { return strings.ToLower(strings.TrimSuffix(name, ".")) }
