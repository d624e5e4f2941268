package client

import (
	"context"
	"net/http"
	"net/url"
	"time"

	"github.com/rollcall-fleet/rollcall/fleet"
)

// Routes is the routing table, which says which service handles each host name and path.
type Routes struct {
	Routes    []Route         `json:"routes"` // Sorted by host, then longest prefix first.
	Conflicts []RouteConflict `json:"conflicts"`
}

// Route maps a host name and a path prefix to the services that handle it.
type Route struct {
	Host     string            `json:"host"`
	Prefix   string            `json:"prefix"`             // "/" matches all paths.
	Service  string            `json:"service,omitempty"`  // Empty if several services share the requests.
	Services map[string]uint32 `json:"services,omitempty"` // The weights, if several services share the requests.
	// Source says where the route comes from: operator, signed, policy, member, or name for the service's own name.
	Source   string    `json:"source"`
	Since    time.Time `json:"since,omitzero"`
	Override *Override `json:"override,omitempty"` // Set if an operator made the route.
	Clients  Acked     `json:"clients"`            // Counts this server's clients that subscribe to routes.

	// NotOnHTTPS says why HTTPS listeners do not serve the route, and how to allow it. It is empty if they do.
	NotOnHTTPS string `json:"not_on_https,omitempty"`
	// Certificate is the host's automatic certificate. Only Client.Routes sets it, and only if the host has or needs one.
	Certificate *SiteCertificate `json:"certificate,omitempty"`

	fleet.HTTPSettings // The settings that apply to all requests of the route.
	// SettingsNote says how the settings apply if the route is split between services that differ.
	SettingsNote string `json:"settings_note,omitempty"`
}

// String returns HOST[/PREFIX].
func (r Route) String() string { return fleet.Route{Host: r.Host, Prefix: r.Prefix}.String() }

// Shares returns the weight of each service.
func (r Route) Shares() map[string]uint32 {
	if r.Service != "" {
		return map[string]uint32{r.Service: 1}
	}
	return r.Services
}

// RouteConflict is a route that a service has claimed but did not get.
type RouteConflict struct {
	Host    string `json:"host"`
	Prefix  string `json:"prefix"`
	Service string `json:"service"`
	Has     string `json:"has"` // The service that has the host or path. Empty if the claim is not allowed.
	Reason  string `json:"reason"`
}

// String returns HOST[/PREFIX].
func (c RouteConflict) String() string { return fleet.Route{Host: c.Host, Prefix: c.Prefix}.String() }

// Routes returns the routing table.
func (c *Client) Routes(ctx context.Context) (Answer[Routes], error) {
	return get[Routes](ctx, c, "/routes", nil, "")
}

// SetRoute routes r to one service, or to several by weight, whatever the members claim. It replaces any existing
// override for the route, including its expiry and reason.
func (c *Client) SetRoute(
	ctx context.Context,
	r fleet.Route,
	services map[string]uint32,
	terms Terms,
) (Answer[Route], error) {
	return write[Route](ctx, c, routeRequest(http.MethodPut, r, map[string]any{"services": services}), terms)
}

// DeleteRoute revokes the override for a route, so that the members' claims apply again.
func (c *Client) DeleteRoute(ctx context.Context, r fleet.Route, terms Terms) (Answer[Done], error) {
	return write[Done](ctx, c, routeRequest(http.MethodDelete, r, nil), terms)
}

func routeRequest(method string, r fleet.Route, body any) request {
	return request{
		method: method,
		path:   "/routes/" + url.PathEscape(r.Host),
		query:  url.Values{"prefix": {r.Prefix}},
		body:   body,
	}
}

// PatchService changes the settings of a service. change uses the JSON names and values of Override, for example
// Change{"protocol": "h2"}.
func (c *Client) PatchService(ctx context.Context, service string, change Change, terms Terms) (Answer[Service], error) {
	return write[Service](ctx, c, patchRequest(servicePath(service), change, &terms), terms)
}
