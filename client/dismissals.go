package client

import (
	"context"
	"net/http"
)

// Subject selects the findings to dismiss. An empty Service or Name matches every finding of the kind.
type Subject struct {
	Kind    string `json:"kind"`
	Service string `json:"service,omitempty"`
	Name    string `json:"name,omitempty"`
}

// Dismissal is a request to dismiss findings.
type Dismissal struct {
	Subject

	Reason string `json:"reason,omitempty"` // Recorded in the audit log.
}

// Dismiss tells all EDS servers that the current occurrence of a finding needs no further attention, and returns the
// findings that it dismissed. Only a finding whose Dismiss field is set can be dismissed. If the dismissal retires a
// service, the Answer's warnings list the overrides that its name keeps.
func (c *Client) Dismiss(ctx context.Context, d Dismissal) (Answer[[]Finding], error) {
	a, err := fetch[[]Finding](ctx, c, request{method: http.MethodPost, path: "/dismissals", body: d}, "dismissed")
	a.Warnings = readWarnings(a.JSON)
	return a, err
}
