package client

import (
	"context"
	"net/netip"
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
	// Servers has the history's entries about the other EDS servers. Newest first, and at most 300.
	Servers []StateChange `json:"servers,omitempty"`

	Deploys []Deploy `json:"deploys,omitzero"` // Newest first, and at most 300.
	Reboots []Reboot `json:"reboots,omitzero"` // Newest first, and at most 300.

	Endpoints []EndpointChange `json:"endpoints,omitempty"` // Newest first, and at most 300.
	Guards    []StateChange    `json:"guards,omitempty"`    // The history's entries about guards. Newest first, and at most 300.
}

// EndpointChange is a failure or recovery of an endpoint, or a start or stop that is no part of a deploy or a reboot.
// Similar changes of one service within a few seconds are combined, and the fields describe the first of them.
type EndpointChange struct {
	At      time.Time      `json:"at"`
	Service string         `json:"service"`
	Change  string         `json:"change"` // One of started, stopped, crashed, failing or recovered.
	Count   int            `json:"count"`
	Host    netip.AddrPort `json:"host"`
	Machine string         `json:"machine,omitempty"` // The endpoint's machine tag, which an agent sets.
	Cause   string         `json:"cause,omitempty"`   // Set for a crash or a failure.
}

// Deploy is a period in which new processes replaced endpoints of a service, or added a version alongside another. It is
// inferred from the history.
type Deploy struct {
	Service  string    `json:"service"`
	Begin    time.Time `json:"begin"`
	End      time.Time `json:"end"`
	Replaced int       `json:"replaced"`       // The number of endpoints. Zero if a version was only added.
	From     []string  `json:"from,omitempty"` // The version tags of the old endpoints, sorted.
	To       string    `json:"to,omitempty"`   // The version tag of the new endpoints.
	// Alongside has the other versions that still ran at End, sorted. It is empty if nothing was replaced.
	Alongside []string `json:"alongside,omitempty"`
	// AfterFailure is true if the old endpoints did not shut down normally, and the version stayed the same.
	AfterFailure bool `json:"after_failure,omitzero"`
}

// Reboot is a period in which all endpoints of a machine went and then returned. It is inferred from the history.
type Reboot struct {
	Machine  string    `json:"machine"` // The machine's name, or else its IP address.
	Begin    time.Time `json:"begin"`
	End      time.Time `json:"end"`
	Went     int       `json:"went"`     // The number of endpoints that went.
	Returned int       `json:"returned"` // How many of them returned, possibly on other ports.
	Services []string  `json:"services"` // Sorted.
	// SameProcesses is true if no process was restarted, so the machine was only unreachable.
	SameProcesses bool `json:"same_processes,omitzero"`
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

// Mark is a change made by an operator, or by a ramp or an expiry that an operator has set.
type Mark struct {
	At      time.Time `json:"at"`
	Service string    `json:"service,omitempty"` // Empty if the change affects several services.
	Action  string    `json:"action,omitempty"`  // As in the audit log.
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
