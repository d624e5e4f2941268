package client

import (
	"context"
	"net/http"
	"net/netip"
	"time"
)

// EnvoyReportEvery is how often `rollcall envoy run` sends an EnvoyReport to each EDS server.
const EnvoyReportEvery = 10 * time.Second

// EnvoyReport is what `rollcall envoy run` tells the EDS servers about its Envoy.
type EnvoyReport struct {
	Node     string `json:"node"`
	Listener string `json:"listener"` // Distinguishes the Envoys on one machine.
	Process  string `json:"process"`  // A random ID that is new each time Envoy starts.

	Usage EnvoyUsage `json:"usage"`
	Exit  *EnvoyExit `json:"exit,omitempty"` // Set only in the last report of a process.

	Outcomes *EnvoyOutcomes `json:"outcomes,omitempty"` // Nil if no service had traffic.
}

// EnvoyUsage describes the work of an Envoy, across all of its services.
type EnvoyUsage struct {
	Total      EnvoyCounts `json:"total"` // Since Envoy started.
	LastMinute EnvoyCounts `json:"last_minute"`

	// OpenFiles is the highest number of open files in the last minute's samples, and FileLimit is how many Envoy may
	// open. Both are zero if they are unknown.
	OpenFiles uint64 `json:"open_files"`
	FileLimit uint64 `json:"file_limit"`
}

// EnvoyCounts counts what an Envoy did for its callers. A request counts once, however often Envoy retries it.
type EnvoyCounts struct {
	Requests     uint64 `json:"requests"`
	ServerErrors uint64 `json:"server_errors"` // Requests that got a 5xx response.
	NoRoute      uint64 `json:"no_route"`      // Requests for a host or a path that Envoy does not serve.
	// RefusedConnections counts the connections that Envoy closed because it had reached its connection limit.
	RefusedConnections uint64 `json:"refused_connections"`
}

// EnvoyExit describes how an Envoy exited.
type EnvoyExit struct {
	Requested bool   `json:"requested"` // Whether `rollcall envoy run` had been told to stop.
	Cause     string `json:"cause"`     // Such as "signal: killed" or "exit status 1".
}

// ReportedEnvoy is what an EDS server knows about an Envoy from its reports.
type ReportedEnvoy struct {
	Node     string     `json:"node"`
	Address  netip.Addr `json:"address"`           // The IP address of its machine.
	Machine  string     `json:"machine,omitempty"` // The name of its machine, as in Follower.
	Listener string     `json:"listener"`

	Reported time.Time  `json:"reported"` // When the latest report arrived.
	Running  bool       `json:"running"`  // False if it has exited, or if its reports have stopped.
	Usage    EnvoyUsage `json:"usage"`
	// Unconnected is true if it runs, but no reachable EDS server has it, so that it may be using outdated endpoints.
	Unconnected bool `json:"unconnected,omitzero"`

	Exits    int    `json:"exits"`               // Its unexpected exits in the last 10 minutes.
	LastExit string `json:"last_exit,omitempty"` // The cause of the latest of those exits.

	// Problem says why the Envoy is a problem in the status, as a phrase that follows its name. It is empty otherwise.
	Problem      string    `json:"problem,omitempty"`
	ProblemSince time.Time `json:"problem_since,omitzero"`
}

// ReportEnvoy sends a report about an Envoy. The server accepts it only if that Envoy is, or recently was, a client of
// the fleet from the caller's address.
//
// The report shares its route with ReportCertificates, because that is where 0.10.0 sends and accepts it.
func (c *Client) ReportEnvoy(ctx context.Context, r EnvoyReport) error {
	body := map[string]EnvoyReport{"envoy": r}
	_, err := c.do(ctx, request{method: http.MethodPut, path: "/clients/certificates", body: body})
	return err
}
