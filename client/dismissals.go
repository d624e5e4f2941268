package client

import (
	"context"
	"net/http"
	"net/url"
	"time"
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
	// Lasting also dismisses every later occurrence, until UndoDismissal. It requires Finding.CanLast.
	Lasting bool `json:"lasting,omitzero"`
}

// LastingDismissal is a dismissal that hides every occurrence of a finding.
type LastingDismissal struct {
	Subject

	At     time.Time `json:"at"`
	Actor  string    `json:"actor,omitempty"`
	Reason string    `json:"reason,omitempty"`
	ETag   string    `json:"etag"`
}

// Dismiss tells all EDS servers that the current occurrence of a finding needs no further attention, and returns the
// findings that it dismissed. Only a finding whose Dismiss field is set can be dismissed. If the dismissal retires a
// service, the Answer's warnings list the overrides that its name keeps.
func (c *Client) Dismiss(ctx context.Context, d Dismissal) (Answer[[]Finding], error) {
	a, err := fetch[[]Finding](ctx, c, request{method: http.MethodPost, path: "/dismissals", body: d}, "dismissed")
	a.Warnings = readWarnings(a.JSON)
	return a, err
}

// LastingDismissals returns the lasting dismissals, oldest first.
func (c *Client) LastingDismissals(ctx context.Context) (Answer[[]LastingDismissal], error) {
	return get[[]LastingDismissal](ctx, c, "/dismissals", nil, "dismissals")
}

// UndoDismissal ends the lasting dismissals that match s, and returns them. Their findings are reported again.
func (c *Client) UndoDismissal(ctx context.Context, s Subject, reason string) (Answer[[]LastingDismissal], error) {
	query := url.Values{}
	for name, value := range map[string]string{"kind": s.Kind, "service": s.Service, "name": s.Name, "reason": reason} {
		if value != "" {
			query.Set(name, value)
		}
	}
	return fetch[[]LastingDismissal](ctx, c, request{method: http.MethodDelete, path: "/dismissals", query: query}, "undone")
}
