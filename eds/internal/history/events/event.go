// Package events produces the EDS server's stream of change events. It compares each state with the previous one and
// stores the differences in a ring buffer, in which every reader has its own position. A slow reader does not delay the
// others. If it falls behind the ring, it is disconnected, and receives a reset event when it reconnects.
package events

import (
	"encoding/json"
	"net/netip"
	"time"

	"github.com/google/uuid"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/eds/internal/override"
	"github.com/rollcall-fleet/rollcall/eds/internal/override/split"
	"github.com/rollcall-fleet/rollcall/fleet"
)

// Kind is the type of object that an Event reports.
type Kind string

// The kinds of events. After Reset a reader must read the whole state again.
const (
	KindMember   Kind = "member"
	KindEndpoint Kind = "endpoint"
	KindOverride Kind = "override"
	KindClient   Kind = "client"
	KindGuard    Kind = "guard"
	KindProgress Kind = "progress"
	Reset        Kind = "reset"
)

// Change is what happened to the object.
type Change string

const (
	Added   Change = "added"
	Changed Change = "changed"
	Removed Change = "removed"
	Expired Change = "expired" // An override reached its expiry time.
)

// Event is one change.
type Event struct {
	// Contains the event's sequence number on this server. Empty for progress, which is resent after a reconnect.
	ID   string
	Kind Kind
	// The JSON of the type that Kind names, or an empty object for Reset. client.Changed is the union of these types.
	Data json.RawMessage
}

// Member describes a member of the gossip pool after the change, or before it was removed.
type Member struct {
	Change   Change         `json:"change"`
	ID       uuid.UUID      `json:"id"`
	Role     fleet.Role     `json:"role,omitempty"`
	Service  string         `json:"service,omitempty"`
	Address  netip.AddrPort `json:"address,omitzero"`
	Liveness fleet.Liveness `json:"liveness"`
	// The member registers over HTTP, and has not renewed in time.
	Late bool `json:"late,omitempty"`
	// The member has yet to answer this server's first challenge, which is normal when it starts.
	Pending    bool         `json:"pending,omitempty"`
	State      fleet.Health `json:"state,omitempty"`
	Quarantine string       `json:"quarantine,omitempty"`
}

// Endpoint is the state of an endpoint after the change, or before it was removed.
type Endpoint struct {
	Change    Change     `json:"change"`
	Service   string     `json:"service"`
	IPAddress netip.Addr `json:"ip_address"`
	Port      uint16     `json:"port"`
	ID        uuid.UUID  `json:"id,omitzero"` // The member's ID. Absent for a manual endpoint.
	State     string     `json:"state"`
	Served    bool       `json:"served"`
	// The guard keeps the endpoint in service although it does not respond.
	Held     bool   `json:"held,omitempty"`
	Weight   uint32 `json:"load_balancing_weight"`
	Override string `json:"override,omitempty"` // The ID of the active override.

	// These fields are empty if the endpoint was removed.
	Condition client.Condition `json:"condition,omitempty"`
	Cause     string           `json:"cause,omitempty"`
}

// Override describes an operator's override.
type Override struct {
	Change  Change         `json:"change"`
	ID      string         `json:"id"`
	Service string         `json:"service"`
	Host    string         `json:"host,omitempty"`
	Mode    override.Mode  `json:"mode,omitempty"`
	State   override.State `json:"state,omitempty"`
	Weight  uint32         `json:"load_balancing_weight,omitempty"`

	override.SettingsJSON
	Split    *split.Split       `json:"split,omitempty"`
	Selector override.Selection `json:"selector,omitempty"` // Set instead of Service and Host.
	Route    string             `json:"route,omitempty"`
	Services map[string]uint32  `json:"services,omitempty"`

	Actor  string    `json:"actor,omitempty"`
	Reason string    `json:"reason,omitempty"`
	Until  time.Time `json:"until,omitzero"`
}

// Client is an xDS client that connected, left, or rejected a response.
type Client struct {
	Change    Change `json:"change"`
	Node      string `json:"node"`
	Transport string `json:"transport"`
	Peer      string `json:"peer"`
	Refused   string `json:"refused,omitempty"` // The client's reason, if it has just rejected a response.
}

// Guard describes a change of the guard, which keeps endpoints in service when most of them stop responding at once. An
// empty Service means that this server is isolated and reaches no endpoint at all.
type Guard struct {
	Change  Change `json:"change"`
	Service string `json:"service,omitempty"`
	// The number of unresponsive endpoints that the guard keeps in service.
	Held  int       `json:"held,omitempty"`
	Until time.Time `json:"until,omitzero"`
}

// Progress reports how many of a service's xDS clients have acknowledged its latest change.
type Progress struct {
	Service string   `json:"service"`
	Acked   int      `json:"have"`
	Total   int      `json:"of"`
	Behind  []string `json:"behind"` // The node IDs of up to five clients that have not.
}
