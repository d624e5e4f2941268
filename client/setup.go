package client

import "context"

// Setup holds the settings that a further EDS server must copy to grant the same routes and order the same certificates.
type Setup struct {
	// RoutePolicy lists the hosts that each service may claim. The service "*" stands for all. It is nil without a policy.
	RoutePolicy map[string][]string `json:"route_policy,omitempty"`
	// ACMEDirectory is the directory URL of the CA. It is empty if the server orders no certificates.
	ACMEDirectory string `json:"acme_directory,omitempty"`
	// ACMERoots holds the PEM certificates that verify the CA's server. It is empty for the system's roots.
	ACMERoots string `json:"acme_ca,omitempty"`
	// Notifications is true if any EDS server has --notify. That file holds secrets, so Setup does not include it.
	Notifications bool `json:"notifications,omitempty"`
}

// Setup returns the route policy and the ACME settings of the responding server.
func (c *Client) Setup(ctx context.Context) (Answer[Setup], error) {
	return get[Setup](ctx, c, "/setup", nil, "")
}
