package client

import (
	"context"
	"maps"
	"net/url"
	"slices"
	"strings"
)

// Selector selects hosts across all services. A host must meet every condition. The keys are zone, region, ip, and
// tag.NAME for a tag.
type Selector map[string]string

// String returns the conditions, sorted by key.
func (s Selector) String() string {
	parts := slices.Sorted(maps.Keys(s))
	for i, name := range parts {
		parts[i] = name + "=" + s[name]
	}
	return strings.Join(parts, " ")
}

// Selected is the override for the hosts that match a Selector.
type Selected struct {
	Selector Selector  `json:"selector"`
	Override *Override `json:"override,omitempty"` // Nil if there is none.
	Served   int       `json:"served"`             // The number of matching addresses in service.
	Of       int       `json:"of"`                 // The total number of matching addresses.
}

// PatchSelected changes the override for all hosts that match s, including those that register later. The state in
// change can be Drain, or nil to revoke the override.
func (c *Client) PatchSelected(ctx context.Context, s Selector, change Change, terms Terms) (Answer[Selected], error) {
	query := make(url.Values)
	for name, value := range s {
		if tag, ok := strings.CutPrefix(name, "tag."); ok {
			query.Add("tag", tag+"="+value)
		} else {
			query.Set(name, value)
		}
	}
	r := patchRequest("/hosts", change, &terms)
	r.query = query
	return write[Selected](ctx, c, r, terms)
}
