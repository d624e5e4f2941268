package client

import (
	"context"
	"net/url"
)

// ServiceSettings lists the effective value of each setting of a service.
type ServiceSettings struct {
	Service  string    `json:"service"`
	Settings []Setting `json:"settings"`
	Override *Override `json:"override,omitempty"` // The operator's settings, if there are any.
}

// Setting is the effective value of one setting, and where it comes from.
type Setting struct {
	Name   string `json:"name"` // The name in JSON, such as strip_prefix.
	Value  string `json:"value"`
	Source string `json:"source"` // One of the Source constants.

	// These fields are set if any endpoint declares the HTTP setting. Declared is the value that results from the
	// declarations, and differs from Value only if an operator has overridden it. Agree is the number of endpoints that
	// declare that value, and Of is the number of endpoints that took part in the choice.
	Declared string `json:"declared,omitempty"`
	Agree    int    `json:"agree,omitzero"`
	Of       int    `json:"of,omitzero"`
}

// The values of Setting.Source, in order of precedence.
const (
	SourceOperator  = "operator"
	SourceEndpoints = "endpoints"
	SourceServer    = "server" // A flag of the EDS server.
	SourceDefault   = "default"
)

// Settings returns the effective settings of a service. Use PatchService to change them.
func (c *Client) Settings(ctx context.Context, service string) (Answer[ServiceSettings], error) {
	return get[ServiceSettings](ctx, c, "/settings/"+url.PathEscape(service), nil, "")
}
