package client

// EnvoyOutcomes says what the callers of each service got from one Envoy since its previous report.
type EnvoyOutcomes struct {
	// Sequence increases with each EnvoyOutcomes of a process, so that a repeated report is counted once.
	Sequence uint64                   `json:"sequence"`
	Services map[string]OutcomeCounts `json:"services"` // Services without traffic are absent.
}

// OutcomeCounts counts the requests to one service. A request counts once, however often Envoy retries it. Its response
// and its latency may be in a later report.
type OutcomeCounts struct {
	Requests     uint32 `json:"requests,omitzero"`
	Responses    uint32 `json:"responses,omitzero"`
	ServerErrors uint32 `json:"server_errors,omitzero"` // The 5xx responses, including Envoy's own.
	// Latency counts the complete responses in each of Envoy's 19 default histogram buckets, which range from 0.5 ms to an
	// hour. The counts are not cumulative, and trailing zeros are left out.
	Latency []uint32 `json:"latency,omitempty"`
}

// Callers says what the callers of a service got in the last minute, from all Envoys under `rollcall envoy run`.
type Callers struct {
	Requests     uint64 `json:"requests"`
	ServerErrors uint64 `json:"server_errors"` // Requests that got a 5xx response after all retries.
	Unanswered   uint64 `json:"unanswered"`    // Requests that still wait for a response, or whose caller gave up.

	// The median and the 95th percentile of the latency are estimated from a histogram. Both are zero if no endpoint
	// completed a response.
	MedianMillis float64 `json:"median_ms,omitzero"`
	P95Millis    float64 `json:"p95_ms,omitzero"`

	// Partial is set if the server lacks reports for a part of the minute, because it has just started or was paused.
	Partial *RequestSample `json:"partial,omitempty"`
}

// RequestSample counts the requests in the latest period for which a server has all reports.
type RequestSample struct {
	Requests uint64 `json:"requests"`
	Seconds  int    `json:"seconds"` // Zero if there is no such period yet.
}
