package client

import (
	"net/http"
	"slices"
	"strings"

	"github.com/rollcall-fleet/rollcall/fleet"
)

// maxListedServers limits how many servers are accepted from one response.
const maxListedServers = 64

// allServers returns the base URLs of the servers to try, in order.
func (c *Client) allServers() []string {
	if c.moreServers == nil {
		return c.servers
	}
	return appendNew(slices.Clone(c.servers), c.moreServers())
}

// appendNew appends the entries of more that are not in servers yet.
func appendNew(servers, more []string) []string {
	for _, server := range more {
		if !slices.Contains(servers, server) {
			servers = append(servers, server)
		}
	}
	return servers
}

// parseMoreServers returns a function that calls o.MoreServers, and returns the base URLs of the entries that New would
// accept in o.Servers.
func (o Options) parseMoreServers() func() []string {
	return func() (servers []string) {
		for _, s := range o.MoreServers() {
			if server, err := o.parseServer(s); err == nil && (o.Token == "" || !isRemotePlaintext(server)) {
				servers = append(servers, server)
			}
		}
		return servers
	}
}

// listingTransport asks for the list of EDS servers in every request, and passes the list to a callback.
type listingTransport struct {
	*http.Transport
	listed func(servers []string)
}

// RoundTrip implements http.RoundTripper.
func (t listingTransport) RoundTrip(req *http.Request) (*http.Response, error) {
	req = req.Clone(req.Context())
	req.Header.Set(fleet.ServersHeader, "list")
	resp, err := t.Transport.RoundTrip(req)
	if err != nil {
		return nil, err
	}
	if list := resp.Header.Get(fleet.ServersHeader); list != "" {
		servers := strings.Split(list, ",")
		t.listed(servers[:min(len(servers), maxListedServers)])
	}
	return resp, nil
}
