package client

import (
	"context"
	"net/url"
	"time"
)

// Overview summarizes each service and its traffic across the whole fleet.
type Overview struct {
	At       time.Time         `json:"at"`       // The end of the latest data point.
	Every    int               `json:"every_s"`  // Seconds between data points.
	Services []ServiceOverview `json:"services"` // Sorted by name.

	LastMinute    *Callers        `json:"last_minute,omitempty"`    // For all services. Nil if no request was reported.
	StoppedEnvoys []ReportedEnvoy `json:"stopped_envoys,omitempty"` // As in FollowerList.

	// Gaps lists the indexes of the data points without reliable request counts, because this server was paused or starting.
	Gaps []int `json:"gaps,omitempty"`
	// ReportsSince is when this server started, or resumed after a pause. For a minute afterwards, LastMinute is partial.
	ReportsSince time.Time `json:"reports_since,omitzero"`
	// ReportingEnvoys is the number of running Envoys that tell this server what their callers get.
	ReportingEnvoys int `json:"reporting_envoys,omitzero"`
}

// ServiceOverview summarizes one service.
type ServiceOverview struct {
	Name   string `json:"name"`
	Served int    `json:"served"` // The number of endpoints in service.
	// Of is the total number of endpoints, including those that died in the last ten minutes and were not replaced.
	Of    int            `json:"of"`
	Total int            `json:"total,omitzero"` // See [Service.Total].
	Out   int            `json:"out,omitzero"`   // The number that operators have taken out of service.
	Zones []ZoneOverview `json:"zones"`

	Each   float64  `json:"per_s"`            // The request rate: requests completed each second, in the latest data point.
	Failed *float64 `json:"failed,omitempty"` // The share that failed, from 0 to 1. Nil without requests.

	Done     []uint32 `json:"done,omitempty"`     // Completed requests per data point, oldest first. Nil if none.
	Failures []uint32 `json:"failures,omitempty"` // Failed requests per data point.

	Callers    *CallerSeries `json:"callers,omitempty"`     // Nil if no Envoy has reported a request.
	LastMinute *Callers      `json:"last_minute,omitempty"` // The same as Service.Callers.

	// Bar shows the last 30 minutes as 60 letters, oldest first:
	//   - u: all endpoints that should have been in service were
	//   - p: only some of them were
	//   - d: none of them were
	//   - o: none were, because an operator took them out
	//   - a hyphen: unknown
	Bar string   `json:"bar"`
	Set []string `json:"set,omitempty"` // Short descriptions of up to three overrides.
}

// CallerSeries has the figures of [Callers] for each data point, oldest first. Its slices have the same length.
type CallerSeries struct {
	Requests     []uint32  `json:"requests"`
	ServerErrors []uint32  `json:"server_errors"`
	Unanswered   []uint32  `json:"unanswered"`
	MedianMillis []float32 `json:"median_ms"` // Zero where no endpoint completed a response.
	P95Millis    []float32 `json:"p95_ms"`
}

// ZoneOverview summarizes a service's endpoints in one zone.
type ZoneOverview struct {
	Region string `json:"region"`
	Zone   string `json:"zone"`
	Served int    `json:"served"`
	Of     int    `json:"of"`
	Out    int    `json:"out,omitzero"` // The number that operators have taken out of service.

	Unproven int `json:"unproven,omitzero"` // The number in service that nothing checks.
}

// Overview returns one service with an hour of traffic data or, if service is empty, all services with ten minutes of
// it.
func (c *Client) Overview(ctx context.Context, service string) (Answer[Overview], error) {
	query := url.Values{}
	if service != "" {
		query.Set("service", service)
	}
	return get[Overview](ctx, c, "/overview", query, "")
}
