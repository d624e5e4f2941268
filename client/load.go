package client

import (
	"context"
	"net/url"
)

// Load is the traffic to a host, as reported by xDS clients.
type Load struct {
	Requests float64 `json:"requests_per_second"` // Completed requests.
	Failed   float64 `json:"failed_per_second"`   // Those that got a 5xx response or no connection.
	InFlight uint64  `json:"in_flight"`
}

// ServiceLoad is the traffic to a service, as reported by xDS clients.
type ServiceLoad struct {
	Load

	Clients int `json:"clients"` // The number of reporting clients.
	// Reported by gRPC clients, which count per locality instead of per host.
	Localities []LocalityLoad `json:"localities,omitempty"`
}

// LocalityLoad is the traffic to one region and zone, as reported by gRPC clients.
type LocalityLoad struct {
	Region string `json:"region,omitempty"`
	AZ     string `json:"az,omitempty"`

	Load
}

// ClientLoad is the traffic that one xDS client reports.
type ClientLoad struct {
	Node    string `json:"node"`
	Machine string `json:"machine,omitempty"` // See Follower.Machine.
	Region  string `json:"region,omitempty"`
	AZ      string `json:"az,omitempty"`

	Load
}

// RequestCounts has running totals of the requests to a host, and to the other hosts of its service. Only the difference
// between two answers with the same Source has a meaning.
type RequestCounts struct {
	Source   string        `json:"source"`   // Identifies the EDS server, and changes when it restarts.
	Served   bool          `json:"served"`   // Whether the host is in service.
	Down     bool          `json:"down"`     // Whether it is dead or fails its health check, as opposed to being drained.
	Reported bool          `json:"reported"` // Whether an Envoy sends load reports about the service.
	Host     RequestTotals `json:"host"`
	Others   RequestTotals `json:"others"`
}

// RequestTotals counts the requests that Envoys have reported.
type RequestTotals struct {
	Sent   uint64 `json:"sent"`
	Done   uint64 `json:"done"`      // Those that have finished.
	Failed uint64 `json:"failed"`    // The part of Done that got a 5xx response or no connection.
	Active uint64 `json:"in_flight"` // The current number, and not a running total.
}

// RequestCounts returns the request counts of a host, which is a UUID or ip:port. The server stops counting 10 s after the
// last call.
func (c *Client) RequestCounts(ctx context.Context, service, host string) (Answer[RequestCounts], error) {
	return get[RequestCounts](ctx, c, "/requests/"+url.PathEscape(service)+"/"+url.PathEscape(host), nil, "")
}
