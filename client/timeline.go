package client

import (
	"context"
	"net/url"
	"time"
)

// Timeline lists the outages and the operators' changes of up to one day, as seen by the responding server.
type Timeline struct {
	Since   time.Time `json:"since"`
	Outages []Outage  `json:"outages"` // Newest first.
	Marks   []Mark    `json:"marks"`   // Newest first, and at most 300.

	// Envoys has the history's entries about Envoys, whose failures affect all services. Newest first, and at most 300.
	Envoys []StateChange `json:"envoys,omitempty"`
}

// Outage is a period in which a service had no endpoint in service, or many attempts to reach it failed.
type Outage struct {
	Service string    `json:"service"`
	Begin   time.Time `json:"begin"`
	End     time.Time `json:"end,omitzero"` // Zero while the outage lasts.
	Cause   string    `json:"cause"`
	Failed  uint64    `json:"failed"` // The number of failed attempts, including those that a retry saved.
	// Estimated is the part of Failed that no client reported. It is estimated from the service's earlier traffic.
	Estimated uint64 `json:"estimated,omitzero"`
	// Partial is true if the service always had an endpoint in service and some attempts succeeded. Retries may then
	// have hidden the failures from its callers.
	Partial bool `json:"partial,omitzero"`
}

// Mark is a change made by an operator.
type Mark struct {
	At      time.Time `json:"at"`
	Service string    `json:"service,omitempty"` // Empty if the change affects several services.
	Text    string    `json:"text"`
	Actor   string    `json:"actor,omitempty"`
	Reason  string    `json:"reason,omitempty"`
}

// Timeline returns the outages and changes of a service, or of all services if service is empty. since is an RFC 3339
// time or an age such as 8h. It defaults to one day, which is also the maximum.
func (c *Client) Timeline(ctx context.Context, service, since string) (Answer[Timeline], error) {
	query := url.Values{}
	for name, value := range map[string]string{"service": service, "since": since} {
		if value != "" {
			query.Set(name, value)
		}
	}
	return get[Timeline](ctx, c, "/timeline", query, "")
}
