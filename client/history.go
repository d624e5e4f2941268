package client

import (
	"context"
	"net/netip"
	"net/url"
	"strconv"
	"time"
)

// StateChange is a change in the state of an endpoint, a service, a guard, a ramp or an Envoy, as seen by the
// responding server.
type StateChange struct {
	At       time.Time      `json:"at"`
	Service  string         `json:"service,omitempty"` // Empty for an Envoy or a server, and for a guard that covers all services.
	Host     netip.AddrPort `json:"host,omitzero"`     // Set only for an endpoint.
	ID       string         `json:"id,omitempty"`      // The process id. Empty for a manually listed host.
	Kind     string         `json:"kind"`              // One of endpoint, service, guard, ramp, envoy or server.
	State    string         `json:"state"`             // The state after the change.
	Served   bool           `json:"served"`
	Cause    string         `json:"cause"`
	Exposure *Exposure      `json:"exposure,omitempty"` // Set for a host that was removed.
	Envoy    string         `json:"envoy,omitempty"`    // Set only for an Envoy, as in edge@10.0.0.7:443.
	Server   string         `json:"server,omitempty"`   // Set only for another EDS server: its gossip address.

	// These fields are set only for an endpoint. Entries that were stored before 0.5.0 may lack them.
	CauseCode string `json:"cause_code,omitempty"` // See [CauseState].
	Version   string `json:"version,omitempty"`    // The endpoint's version tag.
	Machine   string `json:"machine,omitempty"`    // The endpoint's machine tag, which an agent sets.

	Failing string `json:"failing,omitempty"` // Set for an endpoint that rests, and says why. See [Host.Failing].

	Condition Condition `json:"condition,omitempty"` // Set only for an endpoint.
}

// Exposure describes how long xDS clients could still use a host after its removal, until they acknowledged it.
type Exposure struct {
	Clients  int          `json:"clients"`
	MedianMS int64        `json:"median_ms"`
	Worst    []SlowClient `json:"worst,omitempty"` // Slowest first.
}

// SlowClient is an xDS client that was slow to acknowledge a removal.
type SlowClient struct {
	Node string `json:"node"`
	MS   int64  `json:"ms"`
}

// HistoryQuery filters the history. Empty fields match everything.
type HistoryQuery struct {
	Service string
	Host    string // A UUID or ip:port.
	Since   string // An RFC 3339 time, or an age such as 24h or 7d.
	Limit   int    // Zero means the server's default.
}

// History returns state changes, newest first.
func (c *Client) History(ctx context.Context, q HistoryQuery) (Answer[[]StateChange], error) {
	query := url.Values{}
	for name, value := range map[string]string{"service": q.Service, "host": q.Host, "since": q.Since} {
		if value != "" {
			query.Set(name, value)
		}
	}
	if q.Limit != 0 {
		query.Set("limit", strconv.Itoa(q.Limit))
	}
	return get[[]StateChange](ctx, c, "/history", query, "history")
}
